"""Prints 1,000 random graphs with the figures of networkx, one JSON object a line. A test of synod-dashboard compares them with ours.

    networkx_compare.py SYNOD SEED

Some of the graphs also go through `synod topology --edges`. A process for each would take most of the time.
"""

import itertools
import json
import random
import subprocess
import sys
from typing import Any

import networkx as nx  # type: ignore[import-not-found, import-untyped, unused-ignore]


def clusters(rng: random.Random) -> Any:
    """Two dense parts that only a few nodes join, so that the connectivity is below the least degree."""
    graph = nx.Graph()
    parts = [[(side, node) for node in range(rng.randint(4, 7))] for side in "lr"]
    for part in parts:
        graph.add_edges_from(pair for pair in itertools.combinations(part, 2) if rng.random() < 0.95)
    for joint in range(rng.randint(1, 3)):
        graph.add_edges_from((joint, node) for part in parts for node in rng.sample(part, rng.randint(2, 4)))
    return graph


def random_graph(rng: random.Random) -> Any:
    kind, size = rng.randrange(100), rng.randint(1, 12)
    if kind < 35:
        return nx.gnp_random_graph(size, rng.random(), seed=rng)
    if kind < 60:
        return clusters(rng)
    if kind < 80:
        return nx.gnm_random_graph(2 * size, rng.randint(size, 4 * size), seed=rng)
    if kind < 99:
        return nx.watts_strogatz_graph(size + 6, rng.choice([2, 4, 6]), rng.random() / 2, seed=rng)
    # Larger than a word of the sets of bits.
    return nx.watts_strogatz_graph(rng.randint(65, 80), 4, rng.random() / 10, seed=rng)


def edge_file(graph: Any, rng: random.Random) -> str:
    """The links in any order and direction, some of them twice. Loops name the nodes without links."""
    rows = [rng.sample(link, 2) for link in graph.edges for _ in range(rng.choice([1, 1, 1, 2]))]
    rows += [[node, node] for node in graph if not graph[node] or rng.random() < 0.05]
    rng.shuffle(rows)
    separator = rng.choice(" \t,;")
    return "".join(separator.join(row) + "\n" for row in rows)


def expected(graph: Any) -> dict[str, Any]:
    parts = sorted((sorted(part) for part in nx.connected_components(graph)), key=lambda part: (-len(part), part))
    return {
        "diameter": nx.diameter(graph) if len(parts) == 1 else None,
        "connectivity": nx.node_connectivity(graph),
        "articulation_points": sorted(nx.articulation_points(graph)),
        "bridges": sorted(sorted(link) for link in nx.bridges(graph)),
        "partitions": parts,
    }


def main(synod: str, seed: str) -> None:
    rng = random.Random(int(seed))
    for number in range(1000):
        graph = random_graph(rng)
        names = [f"n{name}" for name in rng.sample(range(1000), len(graph))]
        graph = nx.relabel_nodes(graph, dict(zip(graph, names)))
        wanted = expected(graph)
        print(json.dumps({"names": sorted(graph), "links": list(graph.edges), "figures": wanted}))
        if number % 25 == 0:
            text = edge_file(graph, rng)
            command = [synod, "topology", "--json", "--edges", "-"]
            ran = subprocess.run(command, input=text, capture_output=True, text=True)
            found = json.loads(ran.stdout or "{}")
            if {key: found.get(key, "missing") for key in wanted} != wanted:
                sys.exit(f"graph {number} of seed {seed}:\n{text}synod: {ran.stdout}{ran.stderr}networkx: {wanted}")


if __name__ == "__main__":
    main(*sys.argv[1:])
