//! The minimum cut against an exhaustive search, and the figures against networkx and against the shapes of large graphs.

use serde::Deserialize;
use serde_json::{Map, Value};
use synod::protocols::prng::Prng;
use synod_dashboard::topology::Figures;

fn figures(nodes: usize, mut is_linked: impl FnMut(usize, usize) -> bool) -> (Figures, Vec<(usize, usize)>) {
    let pairs = (0..nodes).flat_map(|b| (0..b).map(move |a| (a, b)));
    let links: Vec<_> = pairs.filter(|&(a, b)| is_linked(a, b)).collect();
    let names: Vec<_> = (0..nodes).map(|node| node.to_string()).collect();
    (Figures::of(&names, &links), links)
}

/// Whether the nodes in the mask `kept` fall apart.
fn is_split(links: &[(usize, usize)], kept: u32) -> bool {
    let mut reached = kept.isolate_lowest_one();
    loop {
        let masks = links.iter().map(|&(a, b)| (1_u32 << a) | (1 << b));
        let next = masks.fold(reached, |all, link| if link & all == 0 { all } else { all | (link & kept) });
        if next == reached {
            return reached != kept;
        }
        reached = next;
    }
}

#[test]
fn no_cut_is_smaller_than_the_minimum_cut() {
    let mut rng = Prng::new(1);
    for _ in 0..300 {
        let (nodes, density) = (rng.between(2, 10) as usize, rng.between(40, 100));
        // The nodes of the sides 0 and 1 are linked only through those of side 2.
        let sides: Vec<_> = (0..nodes).map(|_| rng.below(3)).collect();
        let (found, links) = figures(nodes, |a, b| sides[a] + sides[b] != 1 && rng.below(100) < density);
        let all = (1_u32 << nodes) - 1;
        let cuts = (0..all).filter(|cut| is_split(&links, all & !cut));
        let least = cuts.map(|cut| cut.count_ones() as usize).min();
        assert_eq!(found.connectivity, Some(least.unwrap_or(nodes - 1)), "{links:?}");
        let cut =
            found.minimum_cut.unwrap().iter().map(|name| 1 << name.parse::<u32>().unwrap()).sum::<u32>();
        assert_eq!(cut.count_ones() as usize, least.unwrap_or(0), "{links:?}");
        assert_eq!(is_split(&links, all & !cut), least.is_some(), "{links:?}");
    }
}

#[test]
fn the_node_with_the_fewest_links_may_be_in_the_only_minimum_cut() {
    // Two complete graphs of six, which 0 and 1 join. 0 has four links.
    let (found, _) = figures(14, |a, b| match a {
        0 => [2, 3, 8, 9].contains(&b),
        1 => true,
        _ => (a < 8) == (b < 8),
    });
    assert_eq!(found.minimum_cut.unwrap(), ["0", "1"]);
}

#[test]
fn graphs_of_hundreds_of_nodes_have_the_figures_of_their_shape() {
    type Shape = fn(usize, usize) -> bool;
    let shapes: [(&str, Shape, usize, usize); 5] = [
        ("complete", |_, _| true, 1, 255),
        ("hypercube", |a, b| (a ^ b).is_power_of_two(), 8, 8),
        ("ring with four neighbours on each side", |a, b| (b - a).min(256 + a - b) <= 4, 32, 8),
        ("40 spines and their leaves", |a, b| a < 40 && b >= 40, 2, 40),
        ("two halves, joined by seven links", |a, b| (a < 128) == (b < 128) || (a < 7 && b == a + 128), 3, 7),
    ];
    for (name, shape, diameter, connectivity) in shapes {
        let (found, _) = figures(256, shape);
        assert_eq!((found.diameter, found.connectivity), (Some(diameter), Some(connectivity)), "{name}");
    }
}

#[test]
#[ignore = "step networkx: writes its input"]
fn networkx_has_the_same_figures() {
    #[derive(Deserialize)]
    struct Compared {
        names: Vec<String>,
        links: Vec<(String, String)>,
        figures: Map<String, Value>,
    }
    let text = std::fs::read_to_string(std::env::var_os("SYNOD_GRAPHS").expect("SYNOD_GRAPHS")).unwrap();
    assert_eq!(text.lines().count(), 1000);
    for line in text.lines() {
        let Compared { mut names, links, figures } = serde_json::from_str(line).unwrap();
        let among = |names: &[String]| {
            let place = |name: &String| names.binary_search(name).ok();
            Figures::of(names, &links.iter().filter_map(|(a, b)| place(a).zip(place(b))).collect::<Vec<_>>())
        };
        let found = among(&names);
        let json = serde_json::to_value(&found).unwrap();
        figures.iter().for_each(|(key, wanted)| assert_eq!(json.get(key), Some(wanted), "{key} of {line}"));
        let (size, cut) = (found.connectivity.unwrap(), found.minimum_cut.unwrap());
        assert_eq!(cut.len(), if size + 1 == names.len() { 0 } else { size }, "{line}");
        names.retain(|name| !cut.contains(name));
        assert!(cut.is_empty() || among(&names).partitions.unwrap().len() > 1, "{cut:?} in {line}");
    }
}
