"""Finds the sites in a C++ file that can be mutated, and defines one mutant for each.

The patterns rely on clang-format, which puts spaces around binary operators, but not around the
brackets of a template or in a reference type.
"""

import collections
import dataclasses
import hashlib
import re

NOT_CODE = re.compile(r"""//.*|/\*[\s\S]*?\*/|^\#(?:.*\\\n)*.*|R"(\w*)\([\s\S]*?\)\1"|"""
                      r""""(?:\\.|[^"\\])*"|(?<!\w)'(?:\\.|[^'\\])+'""", re.MULTILINE)
# Assertions, crash points and log messages. A Result's error() has no arguments.
EXEMPT_CALL = re.compile(r"\b(?:\w+(?:\(\))?(?:\.|->|::))*"
                         r"(?:(?:static_)?assert|VXS_CRASH_POINT|spdlog::\w+|warn|info|error|log_warning)\((?!\))")
REPLACEMENTS = {
    "<": ["<=", ">="], "<=": ["<", ">"], ">": [">=", "<="], ">=": [">", "<"], "==": ["!="], "!=": ["=="],
    "&&": ["||"], "||": ["&&"], "+": ["-"], "-": ["+"], "*": ["/"], "/": ["*"], "%": ["/"],
    "&": ["|"], "|": ["&"], "<<": [">>"], ">>": ["<<"], "+=": ["-="], "-=": ["+="], "|=": ["&="], "&=": ["|="],
    "true": ["false"], "false": ["true"], "std::min": ["std::max"], "std::max": ["std::min"], "!": [""],
}
TOKEN = re.compile(r"(?<=\s)[-+*/%&|<>=!]+(?=\s)|\b(?:true|false|std::min|std::max)\b|!(?!=)")
INTEGER = re.compile(r"(?<![\w.'])(?:0x[\da-fA-F']+|0|[1-9][\d']*)(?=[uUlL]*(?![\w.']))")
CONTROL = re.compile(r"\b(if|while|for) \(")
# A jump, a call or an assignment, as opposed to a declaration.
STATEMENT = re.compile(r"\s*((?:return|break|continue|delete)\b|(?!(?:if|for|while|switch)\b)(?:\+\+|--|\*|\(void\))*"
                       r"[\w:]+(?:[.(\[;]|->|\+\+|--| [-+*/|&^]?=\s))")
FUNCTION = re.compile(r"^\w[^(\n]*?([\w:~]+)\(", re.MULTILINE)


def digest(*parts):
    return hashlib.sha256(repr(parts).encode()).hexdigest()


@dataclasses.dataclass(frozen=True)
class Mutant:
    id: str  # changes only with the file's name, the function's name or the text of the mutated lines
    file: str
    source: str = dataclasses.field(repr=False)
    start: int
    end: int
    replacement: str

    def lines(self):
        return range(self.source.count("\n", 0, self.start) + 1, self.source.count("\n", 0, self.end) + 2)

    def place(self):
        return f"{self.file}:{self.lines()[0]}"

    def change(self):
        old, new = (" ".join(text.split())[:60] for text in (self.source[self.start:self.end], self.replacement))
        return f"delete {old}" if new in ("", ";") else f"{old} -> {new}"

    def mutated_source(self):
        """The other lines keep their numbers."""
        lost_lines = self.source.count("\n", self.start, self.end) - self.replacement.count("\n")
        return self.source[:self.start] + self.replacement + "\n" * lost_lines + self.source[self.end:]


def find_outside_brackets(code, position, characters):
    """Returns the position of the first of the characters, or of the bracket that encloses `position`."""
    depth = 0
    while position < len(code) and (depth or code[position] not in characters + ")]}"):
        depth += (code[position] in "([{") - (code[position] in ")]}")
        position += 1
    return position


def eligible_code(source):
    """Returns the source with blanks for comments and directives, and with @ for other exempt text."""
    code = NOT_CODE.sub(lambda match: (" " if match[0][0] in "/#" else "@") * len(match[0]), source)
    for call in list(EXEMPT_CALL.finditer(code)):
        end = find_outside_brackets(code, call.end(), "") + 1
        code = code[:call.start()] + "@" * (end - call.start()) + code[end:]
    return code


def sites(source):
    """Yields the start, the end and the possible replacements of each site."""
    code = eligible_code(source)
    for match in TOKEN.finditer(code):
        if match[0] in REPLACEMENTS:
            yield *match.span(), REPLACEMENTS[match[0]]
    for match in INTEGER.finditer(code):
        value = int(match[0].replace("'", ""), 0)
        yield *match.span(), [str(other) for other in (value + 1, value - 1) if other >= 0]

    starts = {match.end() for match in re.finditer(r"[;{}]|\belse\b|(?:\bcase .*?|\bdefault):(?=\s)", code)}
    for match in CONTROL.finditer(code):
        start, end = match.end(), find_outside_brackets(code, match.end(), "")
        starts.add(end + 1)
        while (semicolon := find_outside_brackets(code, start, ";")) < end:
            start = semicolon + 1
            starts.discard(start)
        # The other conditions already have a site with a similar effect.
        if match[1] != "for" and not re.search(r"\s[<>=!]=?\s|^\s*(!|true$)", code[start:end]):
            yield start, end, [f"!({source[start:end].lstrip(' ')})"]
    for position in sorted(starts):
        if statement := STATEMENT.match(code, position):
            start = statement.start(1)
            end = find_outside_brackets(code, start, ";")
            indentation = source[source.rfind("\n", 0, start) + 1:start]
            is_last_return = statement[1] == "return" and (indentation == "  " or indentation.endswith("{ "))
            if indentation and not is_last_return and code[end:end + 1] == ";":
                yield start, end + 1, [";"]


def mutants(file, source):
    """Yields a mutant for each site, in the order of the file."""
    functions = [(match.start(), match[1]) for match in FUNCTION.finditer(source)]
    occurrences = collections.Counter()
    for start, end, replacements in sorted(sites(source)):
        function = next((name for position, name in reversed(functions) if position <= start), "")
        before, after = source[source.rfind("\n", 0, start) + 1:start], source[end:].partition("\n")[0]
        key = file, function, *("".join(text.split()) for text in (before, source[start:end], after.split("//")[0]))
        occurrences[key] += 1
        identifier = digest(key, occurrences[key])[:10]
        yield Mutant(identifier, file, source, start, end, replacements[int(identifier, 16) % len(replacements)])


def shuffled(candidates, seed):
    """Adding or removing a mutant does not change the order of the others."""
    return sorted(candidates, key=lambda mutant: digest(seed, mutant.id))
