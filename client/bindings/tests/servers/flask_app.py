"""A Flask application whose table works only in the thread of its request."""

import flask
from secrets_and_users import OPTIONS, SESSION_KEY, await_value, cluster, visit
from sql_table import SqlTable

app = flask.Flask(__name__)
app.secret_key = SESSION_KEY


class RequestTable:
    def read(self, user):
        return flask.g.table.read(user)

    def swap(self, user, old, new):
        return flask.g.table.swap(user, old, new)


users = cluster.users(RequestTable(), OPTIONS)


@app.get("/users/<user>")
def user_page(user):
    flask.g.table = SqlTable("users.db")
    return visit(users, user)


app.get("/await/<name>")(await_value)
