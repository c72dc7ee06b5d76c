"""A model of Xenstore's tree and transactions, written from docs/explanation/transactions.md.

A tree is a dictionary from paths to nodes, in creation order. The model keeps every version, and
answers each question by replaying requests, without the daemon's shortcuts.
"""

import collections
import dataclasses
from posixpath import basename, dirname

Node = collections.namedtuple("Node", "value permissions")
Request = collections.namedtuple("Request", "op path data", defaults=[""])
ABSENT = Node(None, None)
READS = ("read", "directory", "get-perms")


def is_within(path, directory):
    return f"{path}/".startswith(f"{directory}/")


def create(tree, path):
    if path not in tree:
        create(tree, dirname(path))
        tree[path] = Node("", tree[dirname(path)].permissions)


def execute(tree, request):
    """Applies a request. Returns its reply, and whether it wrote to the tree."""
    op, path, data = request
    exists = path in tree
    if op in ("write", "mkdir"):
        create(tree, path)
        if op == "write":
            tree[path] = tree[path]._replace(value=data)
        return "OK", op == "write" or not exists
    if not exists:
        return "OK" if op == "rm" and dirname(path) in tree else "ENOENT", False
    if op in READS:
        children = " ".join(basename(each) for each in tree if dirname(each) == path)
        return dict(zip(READS, (tree[path].value, children, tree[path].permissions)))[op], False
    if op == "perms":
        tree[path] = tree[path]._replace(permissions=data)
    else:
        for each in [each for each in tree if is_within(each, path)]:
            del tree[each]
    return "OK", True


def replay(tree, requests):
    """Returns the resulting tree, the replies, and whether any request wrote."""
    tree = dict(tree)
    results = [execute(tree, request) for request in requests]
    return tree, [reply for reply, _ in results], any(wrote for _, wrote in results)


def difference(old, new):
    """Returns {path: (old node, new node)}."""
    pairs = {path: (old.get(path, ABSENT), new.get(path, ABSENT)) for path in old | new}
    return {path: pair for path, pair in pairs.items() if pair[0] != pair[1]}


@dataclasses.dataclass(eq=False)
class Record:
    """A request or transaction as its client experienced it."""

    client: str
    start: "Record" = None  # the latest commit at TRANSACTION_START; None outside a transaction
    requests: list = dataclasses.field(default_factory=list)
    replies: list = dataclasses.field(default_factory=list)
    outcome: str = "committed"
    retry_of: "Record" = None
    parent: "Record" = None  # the latest commit when it ended
    tree: dict = None  # after a commit
    fired: set = None  # the clients and paths of the watches that received an event
    watches: set = None  # likewise, all that were registered
    seq: int = None  # the only field that comes from the history

    def __repr__(self):
        return f"<#{self.seq} by {self.client}: {self.outcome} {list(zip(map(tuple, self.requests), self.replies))}>"

    def changes(self):
        return difference(self.parent.tree, self.tree)

    def removes(self, path):
        """Also true if the commit then recreated the node."""
        return any(op == "rm" and is_within(path, top) for op, top, _ in self.requests)

    def ancestors(self, end=None):
        """Yields the earlier commits after `end`, newest first."""
        commit = self.parent
        while commit is not end and commit.parent:
            yield commit
            commit = commit.parent

    def attempts(self):
        return (self.retry_of.attempts() if self.retry_of else []) + [self]

    def conflict(self):
        """Returns the first request with a stale reply, and the commits that qualify as the cause.

        These are the last to change the reply and the last to make it stale. For a list of
        children, or a node that the transaction would create, any change of the reply qualifies.
        """
        def replies(commit):
            return replay(commit.tree, self.requests)[1]

        step = next(i for i, reply in enumerate(replies(self.parent)) if reply != self.replies[i])
        causes = [each for each in self.ancestors(self.start) if replies(each)[step] != replies(each.parent)[step]]
        request = self.requests[step]
        is_own = any(op in ("write", "mkdir") and is_within(path, request.path) for op, path, _ in self.requests[:step])
        if request.op != "directory" and not is_own:
            causes = [causes[0], next(each for each in causes if replies(each.parent)[step] == self.replies[step])]
        return request, causes

    def replaced(self):
        """Yields (commit, path, is_lost) for each concurrent change that this commit replaced.

        Only these may be reported as overwritten, and the lost ones must be. The others are empty
        nodes, inherited permissions, the descendants of a removed node, nodes that came and went,
        and nodes that the transaction examined.
        """
        for path, (old, new) in self.changes().items():
            is_blind = not any(op in READS and read in (path, dirname(path)) for op, read, _ in self.requests)
            for field in (0, 1):
                for commit in self.ancestors(self.start) if old[field] != new[field] else ():
                    before = commit.parent.tree.get(path, ABSENT)
                    if before[field] != old[field]:
                        is_implied = before == ABSENT and (field == 1 or (new != ABSENT and not old.value))
                        is_implied |= dirname(path) not in self.parent.tree
                        is_implied |= old == ABSENT and path not in self.start.tree
                        if commit.client != self.client:
                            yield commit, path, is_blind and not is_implied
                        break
