//! `shop export` and `shop import`.

use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use synod_app::prelude::json;
use synod_testkit::{Process, Signal, until};

use crate::site::Site;

/// Those with a state.
fn lines(site: &Site, file: &str) -> BTreeSet<String> {
    let text = fs::read_to_string(site.path(file)).unwrap();
    text.lines().filter(|line| line.starts_with("{\"kind\"")).map(str::to_owned).collect()
}

fn complaint(site: &Site, command: &str) -> String {
    let output = site.run(command, Stdio::null());
    assert_eq!(output.status.code(), Some(1), "{command}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
#[ignore = "slow"]
fn the_data_goes_out_and_comes_back_equal_in_other_shards() {
    let mut site = Site::new();
    site.shards = None;
    let shop = site.start("east", &[]);
    let at = format!("--addr {}", shop.addresses());
    shop.ok("POST /stock/batch_init/20/10/1");
    shop.ok("POST /payment/batch_init/2500/18446744073709551615");
    shop.ok("POST /orders/batch_init/30/20/1/1");
    shop.ok("POST /orders/checkout/7");
    let orders = shop.ok("GET /orders/list/0")["orders"].clone();
    assert_eq!(site.json(&format!("export first.jsonl {at}"))["states"], 2550);
    site.refuses(&format!("export first.jsonl {at}"), "this command replaces nothing");
    let backup = site.json(&format!("backup first.backup --all {at}"));
    let pool = backup["parts"].as_array().unwrap().iter().find(|it| it["name"] == "entities/default");
    assert_eq!(pool.unwrap()["sections"], 1, "a new shop has one shard");
    drop(shop);

    fs::remove_dir_all(site.path("east")).unwrap();
    site.shards = Some(12);
    let mut shop = site.start("east", &[]);
    let import = format!("import first.jsonl --only-states {at}");
    assert_eq!(site.json(&import)["written"], 2550);
    assert_eq!(site.json(&import)["unchanged"], 2550);
    shop.lists("0", &orders);
    let backup = site.json(&format!("backup full.backup --all {at}"));
    assert!(backup["parts"].as_array().unwrap().iter().any(|it| it["sections"] == 12), "{backup}");
    site.json("export second.jsonl --backup full.backup");
    assert_eq!(lines(&site, "first.jsonl"), lines(&site, "second.jsonl"));

    fs::write(site.path("stock.csv"), "id,price,pieces\nnew,5,6\n3,7,8\n").unwrap();
    let import = format!("import stock.csv --kind stock {at}");
    assert!(complaint(&site, &import).starts_with("stock.csv:3: \"stock/3\": it exists with other contents"));
    assert_eq!(shop.ok("GET /stock/find/new"), json!({ "stock": 6, "price": 5 }));
    assert_eq!(site.json(&format!("{import} --overwrite"))["written"], 1);
    assert_eq!(shop.ok("GET /stock/find/3"), json!({ "stock": 8, "price": 7 }));
    shop.program.stderr.line_with("1 written, 1 unchanged, 0 refused");
    assert!(!shop.program.stderr.so_far().contains("begun with 0 lines"));

    assert_eq!(shop.request("http", 0, "PUT /admin/writes/closure").1["closed"], true);
    site.refuses(&import, "closed for writes until `synod writes open`; nothing is imported");
}

/// Sends signal 9 to a command once the condition holds, unless it has ended. Its `TMPDIR` is `tmp`.
fn kill_when(site: &Site, line: &str, mut is_due: impl FnMut() -> bool) {
    fs::create_dir_all(site.path("tmp")).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_shop"));
    command.args(line.split(' ')).current_dir(site.path(".")).env("TMPDIR", site.path("tmp"));
    let mut process = Process::spawn(&mut command);
    while process.status().is_none() {
        if is_due() {
            return process.signal(Signal::KILL);
        }
        thread::sleep(Duration::from_millis(1));
    }
}

#[test]
#[ignore = "slow"]
fn a_killed_import_and_a_killed_export_are_repeated() {
    let site = Site::new();
    let shop = site.start("east", &[]);
    let user = |id| format!(r#"{{"kind":"user","id":"{id}","state":{{"credit":{id},"exists":true}}}}"#);
    fs::write(site.path("in"), Vec::from_iter((0..12_000).map(user)).join("\n")).unwrap();
    let [import, export] = ["import in", "export out"].map(|it| format!("{it} --addr {}", shop.addresses()));

    kill_when(&site, &import, || shop.program.stderr.so_far().contains(" written, "));
    let report = site.json(&import);
    let [written, unchanged] = ["written", "unchanged"].map(|it| report[it].as_u64().unwrap());
    assert!(written > 0 && unchanged > 0 && written + unchanged == 12_000, "{report}");

    let is_begun =
        |name: &String| name.ends_with(".part") && fs::metadata(site.path(name)).is_ok_and(|it| it.len() > 0);
    until("an export is interrupted", || {
        let _absent = fs::remove_file(site.path("out"));
        kill_when(&site, &export, || site.names(".").iter().any(is_begun));
        site.names(".").iter().any(is_begun).then_some(())
    });
    assert!(!site.path("out").exists() && site.names("tmp").is_empty());
    assert_eq!(site.json(&export)["states"], 12_000);
    assert!(lines(&site, "in") == lines(&site, "out"), "the export differs from the imported file");
}

#[test]
fn an_export_that_is_killed_during_its_backup_leaves_no_copy_of_it() {
    let (site, node) = (Site::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    node.set_nonblocking(true).unwrap();
    let mut request = None;
    kill_when(&site, &format!("export out --addr {}", node.local_addr().unwrap()), || {
        request = node.accept().ok();
        request.is_some()
    });
    assert!(request.is_some() && !site.path("out").exists());
    assert_eq!(site.names("tmp"), Vec::<String>::new());
}

#[test]
fn a_file_that_may_have_the_text_format_of_postgresql_needs_its_format_named() {
    let site = Site::new();
    let (table, lines) = ("import file --kind stock --check", "import file --check");
    let line = |id: &str| format!(r#"{{"kind":"stock","id":"{id}","state":{{"pieces":1,"price":1}}}}"#);
    for (file, command) in [
        ("id\tpieces\na\\nb\t1\n", table),
        ("id\tpieces\n\"a\\nb\"\t1\n", table),
        ("id\tpieces\tprice\na\t1\t\\N\n", table),
        ("id,pieces\na\\\\b,1\n", table),
        ("id|pieces\na\\tb|1\n", table),
        (line(r"a\\\\b").as_str(), lines),
    ] {
        fs::write(site.path("file"), file).unwrap();
        site.refuses(command, "give --postgres-text if COPY has written this file without CSV, or --plain");
        let null = if file.contains("\\N") { " --backslash-null" } else { "" };
        assert_eq!(site.json(&format!("{command} --plain{null}"))["checked"], 1, "{file}");
    }
    for (file, command) in [
        ("id\tpieces\nC:\\Users\\new\t1\n", table),
        ("id,pieces\n\"a\\nb\",1\n", table),
        ("id,pieces,price\n\"\\N\",1,\n", table),
        (line(r"C:\\Users").as_str(), lines),
    ] {
        fs::write(site.path("file"), file).unwrap();
        assert_eq!(site.json(command)["checked"], 1, "{file}");
    }
    fs::write(site.path("file"), "id,pieces,price\na,1,\\N\n").unwrap();
    site.refuses(table, "give --backslash-null");
    assert_eq!(site.json(&format!("{table} --backslash-null"))["checked"], 1);
}

#[test]
fn a_file_as_people_save_it_passes_the_check_or_gets_line_and_cause() {
    let (site, check) = (Site::new(), "import file --kind stock --check");
    let save = |bytes: &[u8]| fs::write(site.path("file"), bytes).unwrap();
    for table in [
        "id,price,pieces\na,,1\n5\" disk,2,3",
        "\u{feff}sep=;\r\nID;Price;Pieces;\r\n\"a;\r\n\"\"b\"\"\";1;2;\r\nc;1;2;\r\n;;;\r\n",
        "\n\"pieces\"\t\"id\"\tprice\n\"1\"\ta\t\\N\n\n2\tb\t3\n",
    ] {
        save(table.as_bytes());
        assert_eq!(site.json(&format!("{check} --backslash-null"))["checked"], 2, "{table}");
    }
    for (file, options) in [
        ("id,pieces,note\na,1,x\nb,2,y\n", " --skip-columns Note"),
        ("id,pieces\na,1\nb,2\n\\.\n", ""),
        ("id\tpieces\na\t1\nb\t2\n\\.\n", " --postgres-text"),
        ("id,pieces\na,1\n\"Total\",1\n", ""),
    ] {
        save(file.as_bytes());
        assert_eq!(site.json(&format!("{check}{options}"))["checked"], 2, "{file}");
    }
    // `json_agg` writes line breaks, and COPY keeps them inside the quotes.
    save(b"\"{\"\"kind\"\":\"\"stock\"\", \n\"\"id\"\":1,\n\"\"state\"\":{\"\"pieces\"\":1,\"\"price\"\":1}}\"\n");
    assert_eq!(site.json("import file --check")["checked"], 1);
    let table = "\u{feff}id\tpieces\r\nĊ😀\t1\r\nb\t2";
    let orders: [fn(u16) -> [u8; 2]; 2] = [u16::to_le_bytes, u16::to_be_bytes];
    for order in orders {
        save(&Vec::from_iter(table.encode_utf16().flat_map(order)));
        assert_eq!(site.json(check)["checked"], 2);
    }
    let refuses = |bytes: &[u8], command: &str, cause: &str| {
        save(bytes);
        let said = complaint(&site, command);
        assert!(said.contains(cause) && said.contains("nothing is imported"), "{said}");
    };
    refuses(b"id,pieces\n\"a\nb\",1\nc,1.000\n", check, "file:4: state.pieces");
    refuses(b"id,pieces\n\"a,1\nb,2\n", check, "file:2: the quote before");
    refuses(b"id,pieces\nK\xF6ln,1\n", check, "file:2: it is not UTF-8");
    refuses(b"id,pieces\na\0b,1\n", check, "file:2: it has the character NUL");
    refuses(b"id,pieces\na,1\nb,2\nTotal,3\n\n", check, "file:4: it seems to be a row of totals");
    refuses(b"id,pieces\na,1\n\\.\nb,2\n", check, "file:4: it follows the end mark");
    refuses(b"id,pieces\na,1\nid,pieces\n", check, "file:3: it repeats the header");
    refuses(b"id,note\n", check, "give --skip-columns");
    refuses(b"id,pieces\n", &format!("{check} --field-type peices=integer"), "names \"peices\", which is no");
    refuses(b"id,pieces\n", &format!("{check} --skip-columns note"), "no column of the header");
    refuses(b"\xFF\xFEi\0d\0\n\0a", check, "file:2: its UTF-16 has half a character");
    refuses(b"i\0d\0\n\0", check, "UTF-16 without a byte order mark");
    refuses(br#"{"kind":"stock","id":"a","number":1,"event":2}"#, "import file --check", "histories: 1");
    refuses(b"Stock in May\nid,pieces\n", check, "file:1: CSV has to begin with a header");
    refuses(b"id,pieces\n", "import file --check", "give --kind");
    refuses(b"id,pieces\na,1\n", &format!("{check} --overwrite"), "no column: add price");
    refuses(b"", "import file --check", "it is empty");
    refuses(b"\x1F\x8B\x08\0", check, "pipe `gzip -dc FILE` into `import -`");
    refuses(b"synodbak", check, "it is a backup");
    refuses(br#"{"export":"begin"}"#, check, "leave out --kind");
    refuses(b"id\n", "import file --kind stocks --check", "no kind \"stocks\", but ");
    refuses(b"PK\x03\x04", check, "save it as CSV");
    refuses(format!("id{}", ",".repeat(20_000)).as_bytes(), check, "file:1: it has more than 16,384 columns");
    let objects = format!(r#"{{"kind":"stock","id":"a","state":[{}0]}}"#, "{},".repeat(300_000));
    refuses(objects.as_bytes(), "import file --check", "file:1: it has more than 1,100,000 values");
    refuses(
        br#"{"export":"end","left_out":{"open workflows":2}}"#,
        "import file --check",
        "open workflows: 2",
    );
}
