"""Modules that the checks and the benchmarks share.

Each folder of scripts has a symbolic link `lib` to this one. Python searches a script's own folder,
so `from lib.sandbox import ...` works from any working directory.
"""
