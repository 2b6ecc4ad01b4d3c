"""Sends generated commands to redis-server and to a node, and compares the replies.

Arguments: the two ports, a seed, and optionally the number of rounds. Database 0 of the node is a map, and 1 a cache.
"""

import random
import socket
import sys
from collections.abc import Iterator
from typing import Any

Command = list[str]

KEYS = ["a", "b", "c", "h"]
VALUES = ["", "x", "0", "7", "-3", "1.5", "007", " 1", "9223372036854775807", "hello world"]
NUMBERS = ["0", "1", "2", "-1", "-2", "5", "-100", "x", "", "9223372036854775807", "-9223372036854775808"]
# Times that are far apart, so that the moment of a command does not matter.
SECONDS = ["0", "-1", "x", "100000", "200000", "9223372036854775807"]
DATES = ["0", "-1", "1", "4102444800", "4202444800"]
WORDS = {
    "K": KEYS,
    "V": VALUES,
    "N": NUMBERS,
    "F": ["f", "g", ""],
    "OFFSET": ["0", "1", "9", "-1", "x"],
    "FLOAT": ["0.5", "-1.25", "3", "1e2", "x", "", "nan"],
    "S": SECONDS,
    "MS": ["0", "-5", "300000000", "400000000"],
    "D": DATES,
    "DMS": ["1", "4302444800000"],
    "P": ["*", "?", "[ab]", "[^a]", "[a-c]*", "h", "\\a", "["],
    "SETS": ["NX", "XX", "GET", "KEEPTTL", "EX S", "PX MS", "EXAT D", "PXAT DMS", "PERSIST", "EX", "no"],
    "IF": ["NX", "XX", "GT", "LT", "no"],
    "SCANS": ["MATCH P", "TYPE hash", "TYPE string", "COUNT 0", "MATCH"],
}
# A word that ends with * stands for none, one or two of its kind.
FORMS_TEXT = """GET K, SET K V, SET K V SETS*, SETNX K V, SETEX K S V, PSETEX K MS V, GETSET K V, GETDEL K, GETEX K SETS*,
MGET K K*, MSET K V K V, MSET K V K, MSETNX K V K V, APPEND K V, STRLEN K, GETRANGE K N N, SETRANGE K OFFSET V, INCR K, DECR K,
INCRBY K N, DECRBY K N, INCRBYFLOAT K FLOAT, DEL K K*, UNLINK K, EXISTS K K*, TOUCH K K*, TYPE K, RENAME K K, RENAMENX K K,
TTL K, PTTL K, EXPIRETIME K, PEXPIRETIME K, EXPIRE K S IF*, PEXPIRE K MS IF*, EXPIREAT K D IF*, PEXPIREAT K DMS IF*, PERSIST K,
HSET K F V, HSET K F V F V, HSET K F, HMSET K F V, HSETNX K F V, HGET K F, HMGET K F F*, HGETALL K, HDEL K F F*, HEXISTS K F, HLEN K,
HKEYS K, HVALS K, HSTRLEN K F, HINCRBY K F N, HINCRBYFLOAT K F FLOAT, PING V*, ECHO V, PUBLISH K V, GET, nosuch V*"""
FORMS = [form.strip() for form in FORMS_TEXT.split(",")]
OUTSIDE = ["KEYS P", "DBSIZE", "SCAN 0 COUNT 1000 SCANS*", "WATCH K K*", "UNWATCH", "EXEC", "DISCARD"]
UNORDERED = {"KEYS", "HKEYS", "HVALS", "HGETALL"}


class Client:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), 60)
        self.file = self.socket.makefile("rb")

    def pipeline(self, commands: list[Command]) -> list[Any]:
        text = "".join(f"*{len(words)}\r\n" + "".join(f"${len(it)}\r\n{it}\r\n" for it in words) for words in commands)
        self.socket.sendall(text.encode())
        return [self.read() for _ in commands]

    def read(self) -> Any:
        line = self.file.readline().decode().rstrip("\r\n")
        if line[0] == "$" and line != "$-1":
            return "$" + self.file.read(int(line[1:]) + 2)[:-2].decode()
        if line[0] == "*" and line != "*-1":
            return [self.read() for _ in range(int(line[1:]))]
        return int(line[1:]) if line[0] == ":" else line


def expand(form: str) -> Command:
    words: Command = []
    for word in form.split():
        kind = word.rstrip("*")
        for _ in range(random.randrange(3) if kind != word else 1):
            chosen = random.choice(WORDS.get(kind, [word]))
            words += expand(chosen) if kind in ("SETS", "SCANS") and chosen != word else [chosen]
    return words


def command() -> Command:
    words = expand(random.choice(FORMS))
    # Whether the same time is later or earlier depends on the milliseconds between two commands.
    is_tie = "EXPIRE" in words[0] and {"GT", "LT"} & set(words)
    if is_tie and words[2].isdigit() and 1 < len(words[2]) < 15:
        words[2] = str(int(words[2]) + int(words[2]) // 10**5 * random.randrange(1, 30_000))
    return words


def round_of_commands() -> list[Command]:
    commands = []
    for _ in range(random.randrange(1, 30)):
        chance = random.random()
        if chance < 0.08:
            commands += [["MULTI"], *(command() for _ in range(random.randrange(5))), ["EXEC"]]
        elif chance < 0.16:
            # Redis counts a key whose date has passed until it is read.
            commands += [["EXISTS", *KEYS], expand(random.choice(OUTSIDE))]
        elif chance < 0.26:
            commands.append(["EVAL", "return redis.pcall(unpack(ARGV))", "0", *command()])
        else:
            commands.append(command())
    # Redis rounds the largest numbers in scripts and sums of fractions.
    if random.random() < 0.8:
        return [[word[:4] if word in NUMBERS else word for word in words] for words in commands]
    return [words for words in commands if words[0] != "EVAL" and "FLOAT" not in words[0]]


def is_same(words: Command, theirs: Any, ours: Any) -> bool:
    name = words[3] if words[0] == "EVAL" else words[0]
    if words[0] == "EVAL" and isinstance(theirs, str) and theirs.startswith("-"):
        return str(ours).split()[0] == theirs.split()[0]
    if "TTL" in name or "EXPIRETIME" in name:
        slack = 60_000 if name[0] == "P" else 60
        return theirs == ours or all(isinstance(it, int) and it > 0 for it in (theirs, ours)) and abs(theirs - ours) < slack
    if isinstance(theirs, list) and isinstance(ours, list):
        if name == "SCAN":
            return theirs[0] == ours[0] and sorted(theirs[1]) == sorted(ours[1])
        if name in UNORDERED:
            return sorted(theirs) == sorted(ours)
    return bool(theirs == ours)


def differences(commands: list[Command], theirs: list[Any], ours: list[Any]) -> Iterator[str]:
    queued = []
    for words, wanted, got in zip(commands, theirs, ours):
        if wanted == "+QUEUED":
            queued.append(words)
        if words == ["EXEC"] and isinstance(wanted, list) and isinstance(got, list) and len(wanted) == len(got):
            yield from differences(queued, wanted, got)
        elif not is_same(words, wanted, got):
            yield f"{words}: Redis answers {wanted!r}, the node {got!r}"
        if words == ["EXEC"]:
            queued = []


def main(peer_port: int, port: int, seed: int, rounds: int = 400) -> bool:
    peer, node, count, failed = Client(peer_port), Client(port), 0, 0
    for number in range(rounds):
        random.seed(f"{seed} {number}")
        commands = [["UNWATCH"], ["SELECT", str(number % 2)], ["FLUSHDB"], *round_of_commands()]
        commands += [[name, key] for key in KEYS for name in ("TYPE", "GET", "HGETALL", "TTL")]
        theirs = peer.pipeline(commands)
        # In turn as one pipeline, and one by one.
        ours = node.pipeline(commands) if number % 4 < 2 else [node.pipeline([words])[0] for words in commands]
        count += len(commands)
        for difference in differences(commands, theirs, ours):
            print(f"seed {seed}, round {number}: {difference}\n  in {commands[1:-16]}")
            failed += 1
            break
    print(f"{count} generated commands; {failed} rounds differ from redis-server")
    return failed > 0


sys.exit(main(*map(int, sys.argv[1:])))
