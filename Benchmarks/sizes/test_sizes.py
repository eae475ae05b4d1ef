import unittest

from .single import whole_cycles


class CycleTests(unittest.TestCase):
    def test_a_cycle_has_one_merge(self) -> None:
        self.assertEqual("abcde"[whole_cycles([5, 6, 4, 6, 4, 6])], "cd")

    def test_all_turns_count_without_a_whole_cycle(self) -> None:
        self.assertEqual("abc"[whole_cycles([5, 6, 4, 6])], "abc")
