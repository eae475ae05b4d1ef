"""Seeded random scripts, which reach every name that a script of Redis can."""

import math
import random
import re

# Lists the names of all values in the global table and in its libraries, each with its type.
NAMES = """local names = {}
for name, value in pairs(_G) do
  if type(value) ~= 'table' then names[#names + 1] = name .. ' ' .. type(value)
  elseif name ~= '_G' and name ~= 'KEYS' and name ~= 'ARGV' then
    for inner, part in pairs(value) do names[#names + 1] = name .. '.' .. inner .. ' ' .. type(part) end
  end
end
return names"""

# Describes the results of a function exactly. Errors only count as such, and tables are sorted.
FRAME = """local function show(v, depth)
  local kind = type(v)
  if kind == 'number' then return v ~= v and 'nan' or string.format('%%.17g', v) end
  if kind == 'string' then return '"' .. v:gsub('^%%a+: 0x%%x+$', 'address') .. '"' end
  if kind ~= 'table' or depth > 4 then return kind == 'boolean' and tostring(v) or kind end
  local parts = {}
  if rawget(v, 'err') then v.ignore_error_stats_update = nil end -- Redis's note for its own statistics
  for key, value in pairs(v) do parts[#parts + 1] = show(key, depth + 1) .. '=' .. show(value, depth + 1) end
  table.sort(parts)
  return '{' .. table.concat(parts, ',') .. '}'
end
local function all(ok, ...)
  if not ok then return 'error' end
  local parts = {}
  for i = 1, select('#', ...) do parts[i] = show((select(i, ...)), 0) end
  return table.concat(parts, ' ')
end
return all(pcall(function() %s end))"""

VALUES = {
    "N": "0;1;-1;2;3;4;10;1000;0.5;1.5;-2.5;0.1;1e-5;255;1e15;2^31;2^53;123456.789;1/0;-1/0;0/0;'8';27;1/3;100",
    "I": "0;1;2;3;-1;-2;5;16;31;40",
    "U": "0;42;-7;255;65536;3.9;2^31;2^40;-2^40",
    "S": r"'';'a';'hello world';'Hello, 42!';'a,b,,c';' 12 ';'0xff';'1e3';'-101';'zz';'a\0b';'\200\n\"';'(a(b))';12",
    "P": "'a';'';'%a+';'%d+';'(%w+) (%w+)';'^h';'o$';'[^,]*';'.-o';'()l';'%b()';"
    "'%f[%w]%w';'(l)%1';'%s*';'[a-c]?';'[';'%'",
    "R": "'x';'%0%0';'<%1>';'%%';'%2';{a='A',hello=false};string.upper;function() end",
    "L": "{};{1,2,3};{'b','a','c'};{3,1.5,2,10};{'x',2};{{1},{2,{3}}};{true,false}",
    "T": "{};{1,2,3};{a=1};{[2]='b'};{[1]=1,[3]=3};{1,a={b={}}};{10,nil,30,name='n'};{[1.5]=1};{[0]=0}",
    "F": "function(...) return ... end;function() error('no') end;function() error({code=1}) end;type;function() end",
    "J": r"""'1';'[1,2,{"a":null}]';"""
    r"""'{"a":{"b":[]}}';'"\\u00e9\\n\\ud83d\\ude00"';' true ';'[1,]';'{a:1}';'1e3';'-0.5';'';"""
    r"""'"\\x"';'"\\ud83d"';'[1] 2';'nan';'0x10';'+1'""",
    "D": "'%d';'%5d|';'%-5d|';'%010d';'%020d';'%+d';'%x';'%016x';'%#o';'%X';'%u';'%.3d';'%100d';'% d';'%i';'%3c'",
    "G": "'%f';'%.2f';'%010.3f';'%e';'%g';'%.14g';'%G';'%-12.4E|';'%#.0f';'%.99f';'%s';'%5s|'",
    "Q": "'%s';'%10s|';'%-10s|';'%.2s';'%q';'%%';'%010s';'%';'%y';'%5%'",
    "K": "'>I2';'<i4';'b';'B';'>h';'>l';'>L';'<I3';'d';'>f';'i8';'T';'!4 b i4';'>!8 b d';'x B';'!2 b i8'",
}
VALUES["A"] = ";".join([VALUES["N"], VALUES["S"], VALUES["L"], "nil;true;false;nil;true;false;type"])
TABLE = "local t = $L local r = @(t, %s) return t, r"
VISIT = "local seen = {} return @($L, function(k, v) seen[k] = v if k == $I then return v end end), seen"
# The bodies that call a function, which is @. The others get arbitrary arguments.
BODIES = {
    r"math\.(atan2|fmod|mod|pow|max|min)": ["return @($N, $N)"],
    r"math\.ldexp": ["return @($N, $I)"],
    r"math\.random": [
        "local r = @(3, 5) return r >= 3 and r <= 5",
        "return @() < 1",
        "return @(0)",
        "return @(1, 2, 3)",
    ],
    r"math\..*": ["return @($N)"],
    r"bit\.(tobit|bnot|bswap)": ["return @($U)"],
    r"bit\.b.*": ["return @($U, $U, $U)"],
    r"bit\..*": ["return @($U, $I)"],
    r"string\.format": ["return @($D, $U)", "return @($G, $N)", "return @($Q, $S)", "return @('%x', 2^63 + 2^62)"],
    r"string\.(find|match)": ["return @($S, $P)", "return @($S, $P, $I)", "return @($S, $P, $I, true)"],
    r"string\.g(match|find)": ["local r = {} for a, b in @($S, $P) do r[#r + 1] = {a, b} end return r"],
    r"string\.gsub": ["return @($S, $P, $R)", "return @($S, $P, $R, $I)"],
    r"string\.(byte|sub|rep)": ["return @($S, $I)", "return @($S, $I, $I)"],
    r"string\.char": ["return @($I, $U)"],
    r"string\..*|redis\.(sha1hex|status_reply|error_reply)": ["return @($S)"],
    r"table\.concat": ["return @($L)", "return @($L, $S, $I, $I)"],
    r"table\.insert": [TABLE % "$A", TABLE % "$I, $S"],
    r"table\.remove": [TABLE % "nil", TABLE % "$I"],
    r"table\.sort": [TABLE % "nil", TABLE % "function(a, b) return a > b end"],
    r"table\.foreachi?": [VISIT],
    r"table\..*|next": ["return @($L)"],
    r"i?pairs": ["local r = {} for k, v in @($T) do r[k] = v end return r"],
    r"unpack": ["return @($L)", "return @($L, $I, $I)"],
    r"select": ["return @($I, 'a', 'b')", "return @('#', $A, nil)"],
    r"tonumber": ["return @($A)", "return @($S, 16)", "return @($S, $I)"],
    r"x?pcall": ["return (@($F, $F))", "return @(function() return $A end, $F)"],
    r"raw.et": ["return @($T, $A, $A)"],
    r"setmetatable": ["return @({}, {__index = $T})[$I]", "return #@($L, {})", "return @({}, $A)"],
    r"getmetatable": ["return type(@($A))", "return @(setmetatable({}, {__metatable = $A}))"],
    r"loadstring": ["return @('return ' .. $I .. ' + ...')(2)", "return (@($S))"],
    r"load": ["local t = {'return ', $I} return @(function() return table.remove(t, 1) end)()"],
    # No two clocks show the same time.
    r"os\.clock": ["local start = @() while @() - start < 0.001 do end return start >= 0"],
    r"collectgarbage|gcinfo": ["return type(@('count'))"],
    r"cjson\.encode": ["return @($A)", "return cjson.decode(@($T))"],
    r"cjson\.decode": ["return @($J)"],
    # Redis keeps the settings of cjson for later scripts, so the scripts only ask for them.
    r"cjson\..*": ["return @()"],
    r"cmsgpack\.pack": ["return @($A, $A)", "return cmsgpack.unpack(@($T))"],
    r"cmsgpack\.unpack": ["return @(cmsgpack.pack($A, $T))", "return @($S)"],
    r"cmsgpack\.unpack_.*": ["return @(cmsgpack.pack($A, $L, 1), $I)"],
    r"struct\.pack": ["return @($K, $U, $U)", "return @('>L', 2^63 + 2^62)", "return @('s c0 c2', $S, $S, $S)"],
    r"struct\.unpack": ["return @($K, 'abcdefgh\\200\\201\\202\\203\\0\\1\\2\\3')", "return @('s', $S)"],
    r"struct\.size": ["return @($K)"],
    r"redis\.p?call": ["return @('echo', $A)", "@('set', 'k', $N) return @('incr', 'k')", "return @('get', 'none')"],
    r"redis\.acl_check_cmd": ["return @('get', 'k')", "return @($S)"],
    r"redis\.(log|set_repl|setresp)": ["return @($I)", "return @($I, $S)"],
    "operators": [
        *(f"return ($N) {sign} ($N)" for sign in ("+", "-", "*", "/", "%", "^", "^", "^")),
        *(f"return ($A) {sign} ($A)" for sign in ("..", "==", "<", "<=", "and", "or", "+")),
        "return #($S), -($N), not ($A)",
        "local n = 0 for i = $I, $I, 2 do n = n + i end return n",
        "local function f(n) if n == 0 then return 0 end return 1 + f(n - 1) end return f(1000)",
    ],
}


def body(name: str, kind: str, source: random.Random) -> str:
    """Returns statements that use a name, and return what came of it."""
    if kind != "function":
        return f"return type({name})" if "VERSION" in name else f"return {name}"
    bodies = next((found for pattern, found in BODIES.items() if re.fullmatch(pattern, name)), None)
    text = source.choice(bodies or ["return @($A)", "return @($A, $A)", "return @()"]).replace("@", name)
    return re.sub(r"\$([A-Z])", lambda match: source.choice(VALUES[match[1]].split(";")), text)


def agree(text: str, redis: bytes, node: bytes) -> bool:
    """Whether two results are equal. C's functions may round the last digits of a fraction differently."""
    if redis == node or not re.search(r"math\.(a?(sin|cos|tan)|exp|log|pow)|\) \^ \(", text):
        return redis == node
    try:
        expected, found = float(redis), float(node)
    except ValueError:
        return False
    return (not expected.is_integer() or abs(expected) > 2**53) and abs(expected - found) <= 2 * math.ulp(expected)
