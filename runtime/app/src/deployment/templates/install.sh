#!/bin/sh
# Installs this folder as a service of systemd, and starts it. Run it as root on the machine @NODE@.
# A later run copies changed files, and does not restart the node.
set -eu
cd "$(dirname "$0")"
program=@PROGRAM@
node=@NODE@

fail() {
    echo "install.sh: $1" >&2
    exit 1
}

[ -x "/usr/local/bin/$program" ] || fail "copy the program to /usr/local/bin/$program first"
if [ -n "$(ls -A "/etc/$program" 2>/dev/null)" ] && ! cmp -s "$node-key.pem" "/etc/$program/$node-key.pem"; then
    fail "/etc/$program belongs to another node or program, and is not overwritten"
fi

id "$program" >/dev/null 2>&1 || useradd --system --user-group --home-dir "/var/lib/$program" --shell /usr/sbin/nologin "$program"
group=$(id -g "$program")
install -d -m 750 -g "$group" "/etc/$program"
install -m 640 -g "$group" "$node-key.pem" "$node.pem" ca.pem tokens.toml node.toml "/etc/$program/"
install -m 644 "$program.service" /etc/systemd/system/
systemctl daemon-reload
systemctl enable --now "$program"
