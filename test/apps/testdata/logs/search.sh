# A member looks for the error of a project's first release, after many more releases and a power loss of all machines.
cat >compose.yaml <<'END'
name: shop
services:
  web:
    image: box
    mem_limit: 16m
    stop_grace_period: 1s
    command:
      - sh
      - -c
      - |
        echo starting ${RELEASE:?}; sleep 0.3
        echo Traceback of $RELEASE. >&2; sleep 0.3
        echo serving $RELEASE; exec busybox sleep 9999
    x-mezzo: {update: {healthy_for: 1s, drain: 100ms}}
END
logs() { as shop-dev logs "$@"; }
# prints TEXT COMMAND... needs the command to print exactly that, besides the agent's lines about the image.
prints() { "${@:2}" >printed; diff <(printf "$1") <(sed '/[Ii]mage box/d' printed); }
unlabeled() { "$@" >labeled; sed 's/.* | //' labeled; }

RELEASE=1 as shop-dev job run compose.yaml >/dev/null
oldest=$(as shop-dev job status shop/web | awk '/ running /{ print $1 }')
eventually 'logs shop/web | grep serving'
prints 'starting 1\nTraceback of 1.\nserving 1\n' logs --both shop/web
prints 'starting 1\nserving 1\n' logs shop/web
between=$(date +%FT%T.%N%:z)
for n in $(seq 2 "$releases"); do RELEASE=$n as shop-dev job run compose.yaml >/dev/null; done

# The other team has a job with the same name.
RELEASE=other as other-dev job run compose.yaml >/dev/null

for n in 1 2; do power_off $n; done
for n in 1 2; do power_on $n; done
serve 1 init >/dev/null
serve 2 join >/dev/null
as admin wait --agents 2 --timeout 2m >/dev/null

logs shop/ --since 7d --grep 'Traceback of 1\.' -C 20 -t 2>notes | tee found
grep -E "^20[0-9-]+T[0-9:]+\.[0-9][^ ]+ $oldest release 1 +\| Traceback of 1\.$" found
prints 'starting 1\nTraceback of 1.\nserving 1\n' unlabeled logs shop/ --until "$between"
grep 'the output is complete from' notes
lacks 'no time' logs shop/ -t
unlabeled logs shop/web --grep Traceback | uniq | diff - <(seq -f 'Traceback of %g.' "$releases")
lacks 'of 1\.' logs shop/web --since "$between"
prints 'starting 1\nserving 1\n' logs "$oldest"
prints 'Traceback of 1.\n' logs "$oldest" --stderr

refused 'missing closing' logs shop/ --grep '('
refused 'costs too much' logs shop/ --grep '.{900}.{900}.{900}'
refused 'choose one with --team' as admin logs shop/web --grep Traceback
lacks other as admin logs shop/web --team shop --grep Traceback
refused 'not found' as other-dev logs "$oldest" -t
refused "isn't a member" as other-dev logs shop/web --team shop -t

# The output outlives its job, and the other team still gets only its own.
eventually 'as shop-dev job stop --purge shop/'
eventually 'refused "no job|not found" as shop-dev job status shop/web'
prints 'Traceback of 1.\n' unlabeled logs shop/web --grep 'of 1\.'
lacks 'of [0-9]' as other-dev logs shop/web --grep Traceback

power_off 2
refused 'output from m2 may be missing' logs shop/ --grep Traceback
power_on 2 # so that it can leave the cluster
echo searched
