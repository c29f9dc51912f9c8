//! Reads a log file of ovn-controller, also after logrotate has compressed or truncated it.

use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use anyhow::ensure;
use flate2::bufread::MultiGzDecoder;
use k8s_openapi::jiff::Timestamp;

use super::record::Record;

/// Longer lines are no records, and are skipped.
const MAX_LINE: usize = 64 << 10;
const MAX_GIB: u64 = 16;
const MAX_RECORDS: usize = 1_000_000;
const GZIP: [u8; 2] = [0x1f, 0x8b];

pub(super) fn read(
    path: &Path,
    node: &str,
    is_wanted: impl Fn(&Record) -> bool,
) -> anyhow::Result<Vec<Record>> {
    let mut file = BufReader::new(std::fs::File::open(path)?);
    if file.fill_buf()?.starts_with(&GZIP) {
        records(MultiGzDecoder::new(file), node, is_wanted)
    } else {
        records(file, node, is_wanted)
    }
}

fn records(
    stream: impl Read,
    node: &str,
    is_wanted: impl Fn(&Record) -> bool,
) -> anyhow::Result<Vec<Record>> {
    let mut stream = BufReader::with_capacity(MAX_LINE, stream.take(MAX_GIB << 30));
    let (mut records, mut line) = (Vec::new(), Vec::new());
    let (mut has_text, mut is_log) = (false, false);
    while skip_hole(&mut stream)? {
        line.clear();
        if stream
            .by_ref()
            .take(MAX_LINE as u64)
            .read_until(b'\n', &mut line)?
            == MAX_LINE
            && !line.ends_with(b"\n")
        {
            stream.skip_until(b'\n')?;
        }
        let text = String::from_utf8_lossy(&line);
        let text = text.trim_start_matches('\u{feff}').trim();
        has_text |= !text.is_empty();
        is_log = is_log || is_log_line(text);
        records.extend(Record::parse(node, text).filter(&is_wanted));
        ensure!(
            records.len() <= MAX_RECORDS,
            "it has more than {MAX_RECORDS} matching records; add a filter, or split the file"
        );
    }
    ensure!(
        stream.get_ref().limit() > 0,
        "it has more than {MAX_GIB} GiB; split the file"
    );
    ensure!(
        is_log || !has_text,
        "it has no line of an OVN log, which starts like 2027-01-31T08:15:00.120Z|00031|; allowed: UTF-8 text, plain or compressed with gzip"
    );
    Ok(records)
}

/// Skips the zero bytes that logrotate's `copytruncate` leaves. Returns false at the end of the stream.
fn skip_hole(stream: &mut impl BufRead) -> std::io::Result<bool> {
    static ZEROS: [u8; MAX_LINE] = [0; MAX_LINE];
    loop {
        let buffer = stream.fill_buf()?;
        let zeros = match buffer.first() {
            Some(0) if ZEROS.starts_with(buffer) => buffer.len(),
            Some(0) => buffer.iter().take_while(|byte| **byte == 0).count(),
            first => return Ok(first.is_some()),
        };
        stream.consume(zeros);
    }
}

fn is_log_line(text: &str) -> bool {
    let time = text.split([' ', '|']).next().unwrap_or_default();
    text.split('|').nth(4).is_some() && time.parse::<Timestamp>().is_ok()
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    const LINE: &str = "2026-01-01T00:09:00.000Z|00007|acl_log(ovn_pinctrl0)|INFO|name=\"NP:a:p:Ingress\", verdict=drop, severity=alert, direction=to-lport: tcp,nw_src=10.0.0.4,nw_dst=10.0.0.3,tp_src=9,tp_dst=80\n";

    fn count(content: &[u8]) -> Result<usize, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, content).unwrap();
        read(file.path(), "n1", |_| true)
            .map(|all| all.len())
            .map_err(|error| error.to_string())
    }

    fn gzip(text: &str) -> Vec<u8> {
        let mut out = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        out.write_all(text.as_bytes()).unwrap();
        out.finish().unwrap()
    }

    #[test]
    fn rotated_logs_are_read() {
        assert_eq!(count(&[gzip(LINE), gzip(LINE)].concat()), Ok(2));
        assert_eq!(
            count(format!("\u{feff}{}\r\n", LINE.trim()).as_bytes()),
            Ok(1)
        );
        assert_eq!(count(b""), Ok(0));
        assert_eq!(
            count(b"2026-01-01T00:08:00.000Z|00006|binding|INFO|Claiming lport a\n"),
            Ok(0)
        );
    }

    #[test]
    fn holes_and_long_lines_hide_no_record() {
        let hole = std::io::repeat(0).take(3 * MAX_LINE as u64 - 9);
        let long = std::io::repeat(b'x')
            .take(5 * MAX_LINE as u64)
            .chain(&b"\n"[..]);
        let stream = hole
            .chain(LINE.as_bytes())
            .chain(long)
            .chain(LINE.as_bytes());
        assert_eq!(records(stream, "n1", |_| true).unwrap().len(), 2);
    }

    #[test]
    fn other_files_are_refused() {
        let utf16 = Vec::from_iter(LINE.encode_utf16().flat_map(u16::to_le_bytes));
        let syslog = LINE.replace("2026-01-01T00:09:00.000Z", "Jan  1 00:09:00 n1 ovs");
        for content in [&utf16, syslog.as_bytes(), b"\xfd7zXZ\0"] {
            assert!(
                count(content)
                    .unwrap_err()
                    .contains("no line of an OVN log")
            );
        }
        count(&gzip(LINE)[..40]).unwrap_err();
    }
}
