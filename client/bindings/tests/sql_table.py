"""A table of users in SQLite."""

import sqlite3


class SqlTable:
    """A table of users that fails in any thread but the one that has made it."""

    def __init__(self, path=":memory:"):
        self.database = sqlite3.connect(path, isolation_level=None)
        self.database.execute("CREATE TABLE IF NOT EXISTS users (name TEXT PRIMARY KEY, data BLOB)")

    def read(self, user):
        row = self.database.execute("SELECT data FROM users WHERE name = ?", [user]).fetchone()
        return row and row[0]

    def swap(self, user, old, new):
        if old is None:
            return self.database.execute("INSERT OR IGNORE INTO users VALUES (?, ?)", [user, new]).rowcount == 1
        return self.database.execute("UPDATE users SET data = ? WHERE name = ? AND data = ?", [new, user, old]).rowcount == 1
