package agentapi

import (
	"bytes"
	"cmp"
	"net/http"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

const machinePath = "/machine"

// Steps says how the agent runs the steps of `mezzo cluster upgrade`, `reboot` and `rotate`.
type Steps struct {
	// Program is the path of mezzod, and File that of the agent's configuration.
	Program, File string
}

func (e *Endpoints) machineRoute() endpoint.Route {
	return endpoint.Route{
		Path: machinePath, Methods: []string{http.MethodPut}, Realm: RealmWrite, NoGuests: true,
		Class: endpoint.In(admit.Streams), Body: endpoint.MessageOrStream, Handler: e.runStep,
	}
}

// runStep serves /machine/ACTION/STEP. The body may hold keys, so only the step gets to see it.
func (e *Endpoints) runStep(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	action, step, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, machinePath+"/"), "/")
	if err := e.permitStep(r, who, action, step); err != nil {
		return err
	}
	admit.From(r.Context()).Pause()
	done, err := e.stepping.Take(r.Context(), "", 1) // a command repeats a step whose response it has missed
	if err != nil {
		return err
	}
	defer done()
	defer endpoint.InterruptReads(w, r)()
	var result, problem bytes.Buffer
	cmd := exec.CommandContext(r.Context(), e.Steps.Program, "machine-step", "--", action, step, e.Steps.File)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = r.Body, &result, &problem
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, time.Minute
	if err := cmd.Run(); r.Context().Err() != nil {
		return endpoint.Errorf(http.StatusBadGateway, "The step was interrupted")
	} else if err != nil {
		return endpoint.Errorf(http.StatusUnprocessableEntity, "%s", cmp.Or(strings.TrimSpace(problem.String()), err.Error()))
	}
	w.Header().Set("Content-Type", endpoint.TypeJSON)
	_, err = result.WriteTo(w)
	return err
}

// permitStep authorizes a step, which makes its caller root on the machine, and writes the audit record.
func (e *Endpoints) permitStep(r *http.Request, who auth.Principal, name, step string) error {
	action, known := map[string]authorizer.Action{
		"upgrade": authorizer.UpgradeCluster, "reboot": authorizer.RebootCluster, "rotate": authorizer.RotateCluster,
	}[name]
	s, err := e.currentState()
	switch {
	case err != nil:
		return err
	case !known:
		return endpoint.NotFound()
	case who.Name == "" || !auth.Forwarded(r.Context()): // the agent's own copy of the logins and policies may be outdated
		return endpoint.Errorf(http.StatusForbidden, "Steps must come through a master that has authentication and an authorizer")
	case who.Name == team.Scheduler || who.Claims[team.SchedulerClaim] != "":
		return endpoint.Errorf(http.StatusForbidden, "A job scheduler can't run steps")
	}
	entry := auth.Entry{Action: strings.ToUpper(string(action)), Object: "step " + auth.ID(step)}
	// With change_cluster, a policy that allows all unknown actions grants no more than it did before.
	return e.permitChange(r, who, entry, need{action, view.AgentInfoObject(s.AgentID, s.Info)}, need{authorizer.ChangeCluster, auth.Setting{}})
}
