#!/usr/bin/python3
"""Checks the mutation operators and the arithmetic of tests/mutants/run, without compiling."""

import pathlib
import unittest

from areas import AREAS
from operators import mutants, shuffled
from results import Result, parse_verdicts, read_results, summary

DIRECTORY = pathlib.Path(__file__).resolve().parents[1] / "mutants"


def mutants_of(*lines):
    return list(mutants("a.cc", "\n".join(["void f() {", *(f"  {line}" for line in lines), "}"])))


class Operators(unittest.TestCase):
    def expect(self, line, *patterns):
        changes = [mutant.change() for mutant in mutants_of(line)]
        self.assertEqual(len(changes), len(patterns), changes)
        for change, pattern in zip(changes, patterns):
            self.assertRegex(change, f"^({pattern})$")

    def test_expressions(self):
        self.expect("bool b = x < y && !z;", "< -> (<=|>=)", r"&& -> \|\|", "delete !")
        self.expect("int i = std::min(x + 0, 1'000u);", "std::min -> std::max", r"\+ -> -", "0 -> 1",
                    "1'000 -> (999|1001)")
        self.expect("bool b = true;", "true -> false")

    def test_statements(self):
        self.expect("if (auto x = g(); x) return; else y->h(z);",
                    r"x -> !\(x\)", "delete return;", r"delete y->h\(z\);")
        self.expect("for (auto i = a; i != b; ++i) n += i;", "!= -> ==", r"delete n \+= i;", r"\+= -> -=")

    def test_exempt_text(self):
        for line in ["// g(1 < 2);", "/* g(1 < 2); */", r'auto s = "\" 1 < 2";', "char c = '1';",
                     'auto s = R"(" 1 < 2)";', "assert(x < (1));", 'VXS_CRASH_POINT("a");',
                     'spdlog::warn("{})", x + 1);', "observer_.warn(g(1));", "std::vector<T*>&& v2(x);",
                     "return x;"]:
            self.expect(line)
        self.expect("int i = r.error().code + j;", r"\+ -> -")

    def test_other_lines_keep_their_numbers(self):
        [mutant] = mutants_of("g(a,", "  b);", "int i;")
        self.assertEqual(mutant.mutated_source(), "void f() {\n  ;\n\n  int i;\n}")
        self.assertEqual(mutant.place(), "a.cc:2")

    def test_ids_and_order_survive_other_edits(self):
        lines = ["g(a < b);", "h(1);", "h(1);"]
        before, after = ([mutant.id for mutant in shuffled(mutants_of(*text), "1")]
                         for text in (lines, ["k(2);", *lines]))
        self.assertEqual(len(set(before)), 6)
        self.assertEqual([identifier for identifier in after if identifier in before], before)
        self.assertNotEqual([mutant.id for mutant in shuffled(mutants_of(*lines), "2")], before)


class Areas(unittest.TestCase):
    def test_each_path_exists_and_each_file_has_a_test(self):
        root = DIRECTORY.parents[1]
        for area in AREAS.values():
            self.assertEqual([path for path in area.targets if not (root / path).exists()], [])
            scopes = [*area.programs.values(), *area.scripts.values()]
            for file in area.files(root):
                self.assertTrue(any(map(str(file.relative_to(root)).startswith, scopes)), file)


class Results(unittest.TestCase):
    def test_later_tests_do_not_raise_the_rate(self):
        outcomes = ["killed", "invalid", "equivalent", "killed-later"] + ["survived"] * 4
        sample = [Result(f"{index:010}", "1", "", "", outcome, "", "1") for index, outcome in enumerate(outcomes)]
        text = summary(sample, parse_verdicts("0000000004 new a\n0000000005 slow b\n0000000006 harmless c\n  d"))
        self.assertIn(" 2 set aside", text)
        self.assertIn("rate: 2 of 5", text)

    def test_verdict_needs_a_reason(self):
        self.assertRaises(ValueError, parse_verdicts, "0000000001 harmless")

    def test_each_verdict_has_a_result(self):
        verdicts = parse_verdicts((DIRECTORY / "verdicts.txt").read_text())
        self.assertEqual(verdicts.keys() - read_results(DIRECTORY / "results.tsv").keys(), set())


if __name__ == "__main__":
    unittest.main()
