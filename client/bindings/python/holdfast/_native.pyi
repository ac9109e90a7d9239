# The types of the module that UniFFI generates. generate.py appends its records and enums.
import enum
import typing

def __getattr__(name: str) -> typing.Any: ...

class InternalError(Exception): ...
