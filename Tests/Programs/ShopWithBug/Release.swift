/// Whether the last item in stock can be ordered, and replies say how many are left.
let isFixed = false
