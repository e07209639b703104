// Package rotate implements `mezzo cluster rotate`, which replaces the cluster's key and both CAs.
//
// Daemons use the first key in their file, and accept all. So the masters first accept the new key, then use it, and then drop the old
// ones. The CA changes after that. All this works from any state in between. So a command that lacks the key of an unfinished rotation
// starts over with another key, and no master ever has to hand out a key.
//
// Only mezzod's commands import the package.
package rotate

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rotate/holder"
	"github.com/mezzo-cluster/mezzo/host/internal/api/members"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// returnTime is how long a machine that was off can come back by itself. It's shorter than a revocation lasts.
const returnTime = 90 * 24 * time.Hour

// Rotation is one run of the command. Call Prepare, and then Run.
type Rotation struct {
	Options *cli.Options
	// Dir is the folder in which the rotation creates its own.
	Dir         string
	Compromised bool

	keys

	d     *rollout.Driver
	state state
	// currentCA is the cluster's CA at the time of the plan.
	currentCA *x509.Certificate
	// machines are those that take part, and masters those of them that have a master.
	machines, masters []*rollout.Machine
}

// state is the document at join.RotationKey.
type state struct {
	join.Rotation

	ID          string `json:"id"`
	Phase       phase  `json:"phase,omitempty"`
	Compromised bool   `json:"compromised,omitempty"`
}

// Prepare shows the plan, and asks. Then it saves the new keys on this machine, and keeps machines from joining.
func (r *Rotation) Prepare(ctx context.Context, d *rollout.Driver, out io.Writer, confirm func(question string) error) error {
	r.d = d
	stored, err := r.documents().Get(ctx, join.RotationKey)
	if err == nil && stored.Version > 0 {
		err = json.Unmarshal(stored.Data, &r.state)
	}
	if err != nil {
		return fmt.Errorf("read the last rotation: %w", err)
	}
	r.resume(out)
	if err := r.plan(ctx, out); err != nil {
		return err
	}
	if err := confirm("Replace the keys?"); err != nil {
		return err
	}
	return r.begin(ctx)
}

// resume opens the keys of an unfinished rotation, if this command can continue with them.
func (r *Rotation) resume(out io.Writer) {
	if !r.state.Pending {
		r.state.Compromised = r.Compromised
		return
	}
	err := r.openKeys()
	if r.Compromised && !r.state.Compromised {
		r.state.Compromised, err = true, errors.New("it didn't have --compromised")
	}
	if err != nil {
		r.keys = keys{}
		fmt.Fprintf(out, "Rotation %s is unfinished, and starts over with other keys (%v).\n", r.state.ID, err)
		return
	}
	fmt.Fprintf(out, "Rotation %s is unfinished, and continues.\n", r.state.ID)
}

func (r *Rotation) plan(ctx context.Context, out io.Writer) error {
	machines, down, apart, err := r.d.Machines(ctx)
	if err != nil {
		return err
	}
	r.machines = machines
	r.masters = slices.DeleteFunc(slices.Clone(machines), func(m *rollout.Machine) bool { return m.Daemon(fleet.MasterKind) == nil })
	for _, d := range slices.Concat(down, apart) {
		if d.Kind != fleet.AgentKind {
			return fmt.Errorf("the %s %s is down, was set up by hand, or needs an upgrade. All masters and job schedulers must take part, "+
				"so bring it back, or remove its machine with `mezzo cluster leave HOST`", d.Kind, d.Name)
		}
	}
	if err := rollout.OnEach(r.masters, func(m *rollout.Machine) error { return r.sendKeys(ctx, m, planning) }); err != nil {
		return err
	}
	_, absent, err := r.agents(ctx)
	if err != nil {
		return err
	}
	r.machines = slices.DeleteFunc(r.machines, func(m *rollout.Machine) bool {
		return slices.ContainsFunc(absent, func(h members.Holder) bool { return h.ID == m.Daemon(fleet.AgentKind).AgentID })
	})
	_, chain, err := r.ask(ctx, r.masters[0])
	if err != nil {
		return err
	}
	r.currentCA = chain[len(chain)-1]
	lines, err := r.holders().Plan(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "This replaces the cluster's key and both CAs, and ends join tokens and sessions. The new key goes below %s.\n", r.Dir)
	fmt.Fprintf(out, "The masters and job schedulers restart four times, one by one: %s.\n", rollout.ListOf(r.masters))
	if r.state.Compromised {
		fmt.Fprintln(out, "Nothing that the old keys sign stays trusted, so everybody has to log in again, with the new fingerprint.")
	}
	if r.state.Compromised || r.currentCA.MaxPathLenZero { // TLS follows no link from such a CA
		fmt.Fprintln(out, "From phase 4 on, frameworks and others with a copy of the old CA can't connect until they get the new one.")
	}
	for _, line := range append(lines, r.explain(absent)...) {
		fmt.Fprintln(out, cli.Escape(line))
	}
	return nil
}

// begin stores the rotation, once its keys are safe on this machine.
func (r *Rotation) begin(ctx context.Context) error {
	cluster, _, err := r.ask(ctx, r.masters[0])
	if err != nil {
		return err
	}
	if r.key == "" {
		if err := r.createKeys(); err != nil {
			return err
		}
	}
	cas, err := x509.ParseCertificates(cluster.CAs)
	if err == nil {
		err = r.saveCAs(cas...)
	}
	if err != nil {
		return fmt.Errorf("save the CAs: %w", err)
	}
	present, absent, err := r.agents(ctx)
	if err != nil {
		return err
	}
	r.state.Pending, r.state.Until = true, time.Now().Add(returnTime)
	if r.state.Compromised {
		r.state.Agents, r.state.AgentCAs = namesOf(present), nil
	} else {
		r.state.Agents, r.state.AgentCAs = namesOf(append(present, absent...)), append(r.state.AgentCAs, cluster.AgentCAs...)
	}
	return r.store(ctx, "begin")
}

// agents returns the agents that have certificates: those of the machines that take part, and all others.
func (r *Rotation) agents(ctx context.Context) (present, absent []members.Holder, _ error) {
	var all []members.Holder
	err := r.d.Retry(ctx, func(ctx context.Context) error { return r.d.Client().GetJSON(ctx, nil, members.CertificatesPath, &all) })
	takesPart := map[string]bool{}
	for _, m := range r.machines {
		takesPart[m.Daemon(fleet.AgentKind).AgentID] = true
	}
	for _, h := range all {
		// No machine can join during a rotation. So one that wasn't known at its beginning has a forged certificate, or was off.
		isLate := r.state.Pending && !slices.Contains(r.state.Agents, h.Certificate)
		if takesPart[h.ID] && !isLate {
			present = append(present, h)
		} else {
			absent = append(absent, h)
		}
	}
	return present, absent, err
}

func namesOf(agents []members.Holder) (names []string) {
	for _, h := range agents {
		names = append(names, h.Certificate)
	}
	return names
}

// explain says what becomes of the agents that miss the rotation.
func (r *Rotation) explain(absent []members.Holder) []string {
	if len(absent) == 0 {
		return nil
	}
	outlook := "Within 90 days, they get new certificates by themselves, once they reach a master."
	if r.state.Compromised {
		outlook = "To bring one back, run `mezzo cluster leave HOST` here and `mezzo cluster leave --force` there, and join again."
	}
	return []string{fmt.Sprintf("These machines are off, or can't take part: %s.", strings.Join(hostsOf(absent), ", ")), outlook}
}

func hostsOf(agents []members.Holder) (hosts []string) {
	for _, h := range agents {
		hosts = append(hosts, h.Hostname)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

func (r *Rotation) documents() replica.Client { return replica.Client{Masters: r.d.Client().Client} }

func (r *Rotation) holders() holder.Rotation {
	return holder.Rotation{
		Driver: r.d, Options: r.Options, Compromised: r.state.Compromised, Dir: r.Path(""), CA: certificate.Encode(r.ca.Certificate),
	}
}

// store writes the state. The verb is for the audit log.
func (r *Rotation) store(ctx context.Context, verb string) error {
	return r.d.Retry(ctx, func(ctx context.Context) error {
		return replica.Edit(ctx, r.documents(), join.RotationKey, document.Masters, verb+" rotation "+r.state.ID, func(s *state) error {
			*s = r.state
			return r.d.CheckLease(ctx)
		})
	})
}
