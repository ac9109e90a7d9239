#!/bin/bash
# enter.sh COMMAND...: runs COMMAND on the operator's machine. It reaches the API server and the balancers, but the names
# of pods do not resolve. Only $RIG_STATE is writable.
. "$(dirname "$0")/sandbox.sh"
go_inside "$@"
exec "$@"
