//! A table of PostgreSQL goes in, in each format of `COPY`, and comes out equal. The server judges that.

use std::fs;

use synod_testkit::{PostgresFolder, TIMEOUT};

use super::{FIRM_TYPES, Site};

const TABLE: &str = r#"
    CREATE TYPE plan AS ENUM ('free', 'paid');
    CREATE TABLE original (
        id int, name text, note varchar(20), age smallint, big bigint, active boolean, balance numeric, ratio real, score float8,
        joined timestamptz, seen timestamp, born date, wakes time, tags text[], grid int[][], flags boolean[],
        fees numeric(6, 2)[], logins timestamptz[], prices jsonb, meta jsonb, token uuid, photo bytea, plan plan
    );
    INSERT INTO original VALUES
        (1, E'a\tb\\c\n"x",\r\b é😀', '', -32768, 9223372036854775807, true, 99999999999999.990, 0.1, 'Infinity',
            '2024-03-04 05:06:07.123456+05:30', '2024-03-04 05:06:07', '2024-02-29', '05:06:07.5',
            ARRAY['a b', '', NULL, 'NULL', 'q"\', '{x}', '7'], '{{1,2},{3,4}}', '{t,f}', '{1.5,100}', ARRAY[now(), 'epoch'],
            '{"a": 1.234567890123456789}', '{"a": [1.10, 1e30, null, "\\x00\n"]}', gen_random_uuid(), '\x00ff5c', 'paid'),
        (2, '\N', NULL, NULL, -9223372036854775808, false, -0.0000000000000000000000000001, NULL, 'NaN',
            NULL, NULL, NULL, NULL, '{}', '{}', '{}', '{}', '{}', '{}', '"123"', NULL, '', 'free'),
        (3, '2024-03-04 05:06:07', ' null ', 0, 0, true, 79228162514264337593543950335, '-Infinity', 1e100,
            '2024-07-04 23:59:59+00', '0001-01-01 00:00:00.000001', '9999-12-31', '00:00', '{t}', '{{0}}', '{f}', '{0}', '{}',
            '{"b": 2}', '7', NULL, 'text', 'free');
    INSERT INTO original
        SELECT n, md5(n::text), NULL, n, n, n % 2 = 0, round(1e12 / n, n % 17), 1.0 / n, 1 / n::float8,
            'epoch'::timestamptz + n * interval '97 days 1.000001 s', NULL, NULL, NULL, ARRAY[chr(n)], '{}', '{}', ARRAY[n / 7.0], '{}',
            '{}', to_jsonb(chr(n)), md5(n::text)::uuid, sha256(n::text::bytea), 'paid'
        FROM generate_series(4, 200) n;
"#;

/// The ids whose row differs from its state in the table `exported`. A text also shows the scale of a numeric.
const DIFFERING: &str = "
    WITH back AS (
        SELECT (jsonb_populate_record(NULL::original, (line -> 'state') || jsonb_build_object('id', line -> 'id', 'photo', (
            SELECT '\\x' || coalesce(string_agg(lpad(to_hex(byte::int), 2, '0'), '' ORDER BY at), '')
            FROM jsonb_array_elements_text(line -> 'state' -> 'photo') WITH ORDINALITY AS bytes(byte, at)
        )))).* FROM exported WHERE line ? 'state'
    )
    SELECT coalesce(string_agg(id::text, ' '), 'none') FROM original o FULL JOIN back b USING (id)
    WHERE (to_jsonb(o) - 'meta' - 'prices')::text IS DISTINCT FROM (to_jsonb(b) - 'meta' - 'prices')::text
        OR o.meta <> b.meta
        OR ARRAY(SELECT jsonb_each_text(o.prices)::text) <> ARRAY(SELECT jsonb_each_text(b.prices)::text)
";

#[tokio::test]
#[ignore = "step postgres: needs PostgreSQL's programs"]
async fn a_table_with_each_usual_type_comes_out_equal() {
    let root = tempfile::tempdir().unwrap();
    let postgres = PostgresFolder::create(root.path());
    let _server = postgres.start();
    let sql = |text: &str| postgres.sql(text).unwrap_or_else(|| panic!("it fails: {text}"));
    sql(TABLE);
    let path = root.path().join("copy");
    let lines = "(SELECT json_build_object('kind', 'KIND', 'id', id, 'state', to_jsonb(original) - 'id') FROM original)";
    for (source, format, options) in [
        ("original", "(FORMAT csv, HEADER, FORCE_QUOTE *)", "--kind KIND"),
        ("(SELECT * FROM original WHERE id <> 2)", "(FORMAT csv, HEADER)", "--kind KIND"),
        ("original", "(FORMAT text, HEADER)", "--kind KIND --postgres-text"),
        (lines, "(FORMAT text)", "--postgres-text"),
        (lines, "(FORMAT csv)", ""),
    ] {
        let site = Site::start().await;
        for kind in ["customer", "firm"] {
            let source = source.replace("KIND", kind);
            sql(&format!(
                "SET timezone = 'America/St_Johns'; COPY {source} TO '{}' {format}",
                path.display()
            ));
            let mut options = options.replace("KIND", kind);
            if kind == "firm" {
                options += &format!(" --field-type {FIRM_TYPES}");
            }
            assert!(site.import(fs::read(&path).unwrap(), &options), "{kind}, {format}");

            fs::write(&path, site.export(&format!("--kind {kind}")).replace('\\', "\\\\")).unwrap();
            sql("DROP TABLE IF EXISTS exported; CREATE TABLE exported (line jsonb)");
            sql(&format!("COPY exported FROM '{}'", path.display()));
            // Without quotes, the text \N means NULL.
            let missing = if source.contains("id <> 2") { "2" } else { "none" };
            assert_eq!(sql(DIFFERING), missing, "{kind}, {format}");
        }
        site.node.shutdown(TIMEOUT).await;
    }
}
