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
for file in "$node-key.pem" "$node.pem" ca.pem tokens.toml node.toml; do
    # An old copy of this folder must not bring back revoked tokens.
    if [ "/etc/$program/$file" -nt "$file" ]; then
        echo "install.sh: /etc/$program/$file is newer than the file in this folder, and stays"
    else
        install -p -m 640 -g "$group" "$file" "/etc/$program/"
    fi
done
install -m 644 "$program.service" /etc/systemd/system/
systemctl daemon-reload
systemctl enable --now "$program"
