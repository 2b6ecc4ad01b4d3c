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
# The user's group can read the key. A directory service may not list its users, so a group of another name counts as shared.
group_name=$(getent group "$group" | cut -d : -f 1)
if [ "$group_name" != "$program" ]; then
    fail "the group ${group_name:-$group} of the user $program could read the node's key: give that user a group of its own, called $program"
fi
members=$(getent group "$group" | cut -d : -f 4 | tr , ' ')
primary_members=$(getent passwd | cut -d : -f 1,4 | sed -n "s/:$group\$//p")
for member in $members $primary_members; do
    [ "$member" = "$program" ] || fail "the user $member could read the node's key: remove that user from the group $program"
done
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
