"""Settings of gunicorn. With `--preload`, Django needs gevent's patches before its import. Flask gets them afterwards."""

from gevent import monkey

monkey.patch_all()
