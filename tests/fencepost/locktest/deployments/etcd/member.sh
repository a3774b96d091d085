# Starts a member, or runs an operator's command on the member $2.
# Prints the ID of the member whose entry has the text $1. The image has no grep.
number() {
    etcdctl --endpoints e1:2379,e2:2379,e3:2379 --command-timeout 3s member list | while read -r entry; do
        case $entry in *"$1"*) echo "${entry%%,*}" ;; esac
    done
}
case $1 in
transfer) exec etcdctl move-leader "$(number "//$2:")" ;;
remove) exec etcdctl member remove "$(number "//$2:")" ;;
add) exec etcdctl member add "$2" --peer-urls "http://$2:2380" ;;
esac
# A member that was added again has a new ID, and must not keep its data.
if [ -d "$ETCD_DATA_DIR" ] && [ -n "$(number unstarted)" ]; then
    rm -r "$ETCD_DATA_DIR"
    export ETCD_INITIAL_CLUSTER_STATE=existing
fi
exec "$@"
