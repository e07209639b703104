package policy

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const pushPoll = 250 * time.Millisecond

// awaitMachines waits until all connected daemons with an authorizer use the pushed revision. After the timeout, it lists the late daemons.
func (x *push) awaitMachines(ctx context.Context) error {
	if x.timeout <= 0 {
		x.sayf("`mezzo status` shows which machines use it.")
		return nil
	}
	if x.cluster.recovering {
		return x.awaitLeader(ctx)
	}
	using, err := x.surveyMachines(ctx)
	for end := time.Now().Add(x.timeout); (err != nil || len(x.result.Behind) > 0) && time.Now().Before(end); {
		if err := backoff.Sleep(ctx, pushPoll); err != nil {
			return err
		}
		using, err = x.surveyMachines(ctx)
	}
	switch {
	case err != nil:
		x.warn("It's unknown which machines use the policies: " + err.Error())
		return cli.ExitError(exitIncomplete)
	case using[fleet.MasterKind] == 0 && len(x.result.Behind) == 0:
		x.warn("The policies don't let you see which machines use them.")
		return nil
	}
	x.sayf("It's in force on %s and %s.",
		cli.Count(using[fleet.MasterKind], "master"), cli.Count(using[fleet.AgentKind], "agent"))
	if len(x.result.Behind) == 0 {
		return nil
	}
	x.showBehind()
	return cli.ExitError(exitIncomplete)
}

// awaitLeader waits until the leading master uses the pushed revision. It's for --recover, whose token can't query other machines.
func (x *push) awaitLeader(ctx context.Context) error {
	for end := time.Now().Add(x.timeout); time.Now().Before(end); {
		if revision, err := x.cluster.documents.LeaderPolicies(ctx); err == nil && revision == x.result.Revision {
			x.sayf("It's in force on the leading master. `mezzo status` shows which machines use it.")
			return nil
		}
		if err := backoff.Sleep(ctx, pushPoll); err != nil {
			return err
		}
	}
	x.warn("The leading master doesn't use the policies yet. Its log says whether its authorizer has rejected them.")
	return cli.ExitError(exitIncomplete)
}

// surveyMachines counts the daemons of each kind that use the revision, and lists the others in result.Behind.
func (x *push) surveyMachines(ctx context.Context) (using map[string]int, _ error) {
	daemons, err := fleet.ReadMachines(ctx, x.cluster.client())
	using, x.result.Behind = map[string]int{}, nil
	for _, d := range daemons {
		switch {
		case d.Reported && d.Policies == "": // it has no authorizer
		case d.Policies == x.result.Revision:
			using[d.Kind]++
		default:
			x.result.Behind = append(x.result.Behind, d)
		}
	}
	return using, err
}

func (x *push) showBehind() {
	byState := map[string][]string{}
	for _, d := range x.result.Behind {
		state := "Still at revision " + d.Policies
		if !d.Reported {
			state = "Down, or too old to tell"
		}
		byState[state] = append(byState[state], d.Kind+" "+d.Name)
	}
	for _, state := range slices.Sorted(maps.Keys(byState)) {
		x.sayf("%s", cli.Escape(state+": "+cli.SomeOf(byState[state])))
	}
	x.sayf("Their authorizers need shared = true and the name %q. `mezzo plugin list --all` shows whether one has rejected the policies.", x.cluster.Authorizer)
}
