import unittest

from .loads import Row
from .records import table
from .single import whole_cycles


class TableTests(unittest.TestCase):
    def test_only_the_output_of_a_run_has_the_target_and_the_note(self) -> None:
        row = Row("a write", 2.5, 2, "5 and 2 µs", note="in 3 rounds")
        self.assertEqual(table([row]).splitlines()[-1], "| a write | 5 and 2 µs | 2.5 |")
        self.assertEqual(str(row), "| a write | 5 and 2 µs | 2.5 | at most 2: missed | in 3 rounds")


class CycleTests(unittest.TestCase):
    def test_a_cycle_has_one_merge(self) -> None:
        self.assertEqual("abcde"[whole_cycles([5, 6, 4, 6, 4, 6])], "cd")

    def test_all_turns_count_without_a_whole_cycle(self) -> None:
        self.assertEqual("abc"[whole_cycles([5, 6, 4, 6])], "abc")
