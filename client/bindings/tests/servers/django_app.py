"""A Django application whose table must use the connection of its request."""

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection, models
from django.http import HttpResponse
from django.urls import path
from secrets_and_users import OPTIONS, SESSION_KEY, await_value, cluster, visit

DATABASE = {"ENGINE": "django.db.backends.sqlite3", "NAME": "users.db"}
settings.configure(SECRET_KEY=SESSION_KEY, ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__, DATABASES={"default": DATABASE})
app = get_wsgi_application()


class Row(models.Model):
    name = models.TextField(primary_key=True)
    data = models.BinaryField()

    class Meta:
        app_label = "shop"
        db_table = "users"


class Table:
    def read(self, user):
        assert connection.connection, "this is another connection than that of the request"
        return Row.objects.filter(name=user).values_list("data", flat=True).first()

    def swap(self, user, old, new):
        if old is None:
            Row.objects.bulk_create([Row(name=user, data=new)], ignore_conflicts=True)
            return self.read(user) == new
        return Row.objects.filter(name=user, data=old).update(data=new) == 1


users = cluster.users(Table(), OPTIONS)


def user_page(request, user):
    connection.ensure_connection()
    return HttpResponse(visit(users, user))


urlpatterns = [
    path("users/<user>", user_page),
    path("await/<name>", lambda request, name: HttpResponse(await_value(name))),
]
