package command

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const jupyterPort = "jupyter"

// jupyterScript starts JupyterLab unless it's already running, and prints its token. A new token comes from stdin, because an
// argument of `mezzo exec` would be recorded in the audit trail. setsid lets JupyterLab's kernels survive a lost connection.
// The second setsid forks, which BusyBox's has no flag for. With &, the kernels would inherit an ignored SIGINT.
// The settings are passed as flags, because an image's own configuration might disable the token or listen on all addresses.
var jupyterScript = useEntrypoint + `
state=/dev/shm/mezzo-jupyter
running() {
	for file in $state/jpserver-*.json; do
		pid=${file##*-}
		kill -0 "${pid%.json}" 2>/dev/null && return
	done
}
command -v jupyter-lab >/dev/null || { echo "The image has no jupyter-lab in its PATH. Install it, or change --image." >&2; exit 1; }
mkdir -p -m 700 $state
[ -s $state/token ] || cat >$state/token
token=$(cat $state/token)
rm -f $state/ended
running || JUPYTER_RUNTIME_DIR=$state setsid setsid sh -c 'jupyter-lab "$@"; : >$JUPYTER_RUNTIME_DIR/ended' sh \
	--no-browser --allow-root --ip=127.0.0.1 --port="$MEZZO_JUPYTER_PORT" --ServerApp.port_retries=0 \
	--ServerApp.token="$token" --IdentityProvider.token="$token" </dev/null >$state/log 2>&1 || : >$state/ended
until running; do
	[ ! -e $state/ended ] || { tail -n 10 $state/log >&2; exit 1; }
	sleep 1
done
echo "$token"
`

// serveJupyter starts JupyterLab, and forwards its port until the user presses Ctrl-C or the workspace stops.
func (w workspace) serveJupyter(ctx context.Context, s api.Status) error {
	var token strings.Builder
	starter := jobtask.Command{In: strings.NewReader(rand.Text()), Out: &token, Err: os.Stderr}
	if code := w.runScript(ctx, s, jupyterScript, starter); code != 0 {
		return fmt.Errorf("JupyterLab didn't start (exit status %d); your workspace keeps running until `mezzo workspace stop`", code)
	}
	address, err := w.app.tunnel(ctx, runningIn(s).ID, jupyterPort)
	if err != nil {
		return err
	}
	warn("Open this link. It works until you press Ctrl-C, after which JupyterLab keeps running.")
	say("http://%s/lab?token=%s", address, strings.TrimSpace(token.String()))
	return w.watch(ctx, s)
}

// watch prints changes of the workspace's state, such as becoming idle. It returns when ctx ends or the running instance ends.
func (w workspace) watch(ctx context.Context, s api.Status) error {
	id, said := runningIn(s).ID, workspaceState(s)
	for backoff.Sleep(ctx, 2*time.Second) == nil {
		s, err := w.app.statusOf(ctx, w.name)
		switch {
		case leader.IsStatus(err, http.StatusUnauthorized), leader.IsStatus(err, http.StatusForbidden), leader.IsStatus(err, http.StatusNotFound):
			return err
		case err != nil: // keep watching: the forwarded port works without the scheduler, and recovers from a lost connection
			continue
		case !slices.ContainsFunc(s.Instances, func(i *job.Instance) bool { return i.ID == id && !i.Dismissed }):
			return fmt.Errorf("JupyterLab has ended, and your workspace is %s\nTo continue: mezzo workspace start --jupyter", workspaceState(s))
		case workspaceState(s) != said:
			said = workspaceState(s)
			warn("Your workspace is %s", said)
		}
	}
	return nil
}
