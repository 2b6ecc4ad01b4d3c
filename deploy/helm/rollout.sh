# Replaces the outdated pods of a release, and ends when all pods are current and ready. It can be killed at any point.
# templates/rollout.yaml sets its variables. docs/operations/kubernetes.md has the rules.
set -euf
trap 'exit 143' TERM

# Prints NAME,STATE,REVISION,UID,IP,CERTIFICATE for each pod, in the order of replacement. Prints nothing while the controller is behind.
list_pods() {
    sets=$(kubectl get statefulsets -o "jsonpath={range .items[*]}set,{.metadata.name},{.spec.replicas},\
{.status.updateRevision},{.metadata.generation},{.status.observedGeneration} {end}") || return
    pods=$(kubectl get pods -l "app=$RELEASE,controller-revision-hash" -o "jsonpath={range .items[*]}pod,{.metadata.name},\
{.metadata.deletionTimestamp},{.status.conditions[?(@.type=='Ready')].status},\
{.status.containerStatuses[?(@.name=='$RELEASE')].started},\
{.metadata.labels.controller-revision-hash},{.metadata.uid},{.status.podIP},\
{.spec.containers[?(@.name=='$RELEASE')].env[?(@.name=='SYNOD_HTTP_CERTIFICATE')].value} {end}") || return
    printf '%s\n' $sets $pods | awk -F, -v OFS=, -v services="$SERVICES" '
        $1 == "set" && $5 == $6 { replicas[$2] = $3; wanted[$2] = $4 }
        $1 == "pod" {
            state[$2] = $3 != "" ? "absent" : $4 == "True" ? "serving" : $5 == "true" ? "running" : "down"
            revision[$2] = $6; uid[$2] = $7; ip[$2] = $8; certificate[$2] = $9
        }
        END {
            count = split(services, sets, " ")
            for (i = 1; i <= count; i++) if (!(sets[i] in wanted)) exit
            for (i = 1; i <= count; i++) for (n = replicas[sets[i]] - 1; n >= 0; n--) {
                pod = sets[i] "-" n
                if (!(pod in state) || state[pod] == "absent") print pod, "absent,current"
                else print pod, state[pod], (revision[pod] == wanted[sets[i]] ? "current" : "outdated"), uid[pod], ip[pod], certificate[pod]
                delete state[pod]
            }
            for (pod in state) if (state[pod] == "absent") print pod, "absent,current"
        }'
}

# Sets the variables of one line of list_pods.
select_pod() {
    IFS=, read -r name state revision uid ip certificate <<END
$1
END
    case $certificate in
        '') https=clearText ;;
        */keys/http.pem) https=shared ;;
        *) https=own ;;
    esac
}

contains() { case " $1 " in *" $2 "*) ;; *) return 1 ;; esac }

# Prints the HTTP status of a pod for a path, or 000. It connects by address, because DNS lags behind a new pod.
# The pod's own definition gives the scheme, because an upgrade may change it.
http_status() (
    select_pod "$1"
    case $https in
        clearText) scheme=http host=$name.$DOMAIN authority='' ;;
        shared) scheme=https host=$name.$DOMAIN authority=$SHARED_CERTIFICATE ;;
        own) scheme=https host=$name.$CLUSTER.synod authority=$AUTHORITY ;;
    esac
    echo "Authorization: Bearer $TOKEN" | curl --silent --show-error --max-time 15 --noproxy '*' --header @- ${authority:+--cacert "$authority"} \
        --resolve "$host:8080:$ip" --output /dev/null --write-out '%{http_code}' "$scheme://$host:8080$2" || true
)

# Argo CD and `helm template` hide an upgrade from the chart. So without the value `https`, the job changes no pod's scheme.
check_scheme() {
    [ -n "${HTTPS_ADVICE-}" ] || return 0
    for pod in $pods; do
        select_pod "$pod"
        if [ "$revision" = outdated ] && [ "$https" != own ]; then
            echo "$name has https=$https, and would get https=own. $HTTPS_ADVICE"
            exit 1
        fi
    done
}

# The probe also passes with a full disk, and at a node of 0.2.1 that still catches up. So /readyz decides.
classify_pods() {
    unready='' outdated_ready='' outdated_unready='' outdated_serving='' current_unready='' ready_pod=''
    for pod in $pods; do
        select_pod "$pod"
        if [ "$state" = serving ] && [ "$(http_status "$pod" /readyz)" = 200 ]; then
            ready_pod=${ready_pod:-$pod}
            contains "$seen_ready" "$name" || seen_ready="$seen_ready $name"
            [ "$revision" = current ] || outdated_ready="$outdated_ready $pod"
        else
            unready="$unready $name"
            case $revision,$state in
                current,*) current_unready=$name ;;
                *,serving) outdated_serving="$outdated_serving $pod" ;;
                *) outdated_unready="$outdated_unready $pod" ;;
            esac
        fi
    done
    # The budget refuses to evict a pod that serves until the others serve too.
    outdated_unready=$outdated_unready$outdated_serving
}

# Asks the pod $1 about the selected one. 404 comes from 0.2.0, or for a node that has never joined.
may_stop() {
    status=$(http_status "$1" "/status/may-stop?nodes=$name")
    [ "$status" != 200 ] || return 0
    refusals="$refusals; \`synod nodes may-stop $name\` does not agree (HTTP $status)"
    [ "${unready:- $name}" = " $name" ] && { [ "$status" = 404 ] || contains "$ACCEPT_OUTAGE" "${name%-*}"; }
}

# An eviction takes the disruption budget, so it cannot coincide with the drain of a machine or with a second job.
replace() {
    echo "replacing $name, which is $state"
    path=/api/v1/namespaces/$POD_NAMESPACE/pods/$name options="{\"preconditions\":{\"uid\":\"$uid\"}}"
    if [ "$state" = serving ]; then
        printf '{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"%s"},"deleteOptions":%s}' "$name" "$options" |
            kubectl create --raw "$path/eviction" -f -
    else
        echo "$options" | kubectl delete --raw "$path" -f -
    fi >/dev/null || echo "Kubernetes did not confirm the removal of $name"
}

replace_next() {
    # These may need each other to become ready. A pod that crashes later keeps its revision while the new one fails.
    for pod in $outdated_unready; do
        select_pod "$pod"
        if [ "$state" = down ] && ! contains "$seen_ready" "$name"; then replace && return; fi
    done
    [ -z "$current_unready" ] || return 0
    # A node that is unready may still vote.
    for pod in $outdated_unready; do
        select_pod "$pod"
        if [ "$state" = down ] || may_stop "${ready_pod:-$pod}"; then replace && return; fi
    done
    [ -z "$unready" ] || return 0
    service=''
    for pod in $outdated_ready; do
        select_pod "$pod"
        if [ "${service:=${name%-*}}" = "${name%-*}" ] && may_stop "$pod"; then replace && return; fi
    done
}

seen_ready=''
while :; do
    pods=$(list_pods)
    refusals='' report="waiting for the controller of the StatefulSets $SERVICES"
    if [ -n "$pods" ]; then
        check_scheme
        classify_pods
        [ -n "$unready$outdated_ready" ] || break
        replace_next
        report="not ready:${unready:- none}$refusals"
    fi
    [ "$report" = "${last_report-}" ] || echo "$report"
    last_report=$report
    sleep 2
done
echo "all pods are current and ready"
