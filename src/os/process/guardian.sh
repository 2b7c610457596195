# shellcheck shell=sh
trap '' HUP INT QUIT TERM
names=''
while read -r order name; do
    [ "$order" = remove ] && names="$names $name"
done
for name in $names; do
    for delay in 0 1 2; do
        rm -rf "${PARENT:?}/${name:?}" && break
        chmod -R u+rwx "$PARENT/$name"
        sleep "$delay"
    done
done
