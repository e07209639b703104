//go:build linux

package nemesis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
)

// daemons watches the masters, agents and job schedulers themselves.
type daemons struct {
	*game

	// judged is when judge last read the daemons' logs.
	judged time.Duration
}

func (d *daemons) start() {}

func (d *daemons) whole(ctx context.Context, _ time.Duration) error {
	if err := errors.Join(d.mastersWhole(ctx), d.schedulersWhole(ctx), d.programsWhole()); err != nil {
		return err
	}
	s, err := d.askStatus(ctx)
	if err == nil && s.Agents["active"] != machines {
		return fmt.Errorf("mezzo status counts these agents: %v", s.Agents)
	}
	return err
}

// mastersWhole returns an error unless all masters are healthy, and have caught up with the leader's registry.
func (d *daemons) mastersWhole(ctx context.Context) error {
	var before, after []hosttest.RaftMember
	if err := d.admin.get(ctx, d.anyMaster(), "/masters", &before); err != nil {
		return err
	}
	time.Sleep(300 * time.Millisecond) // followers learn a little later what is committed
	if err := d.admin.get(ctx, d.anyMaster(), "/masters", &after); err != nil {
		return err
	}
	weak := func(m hosttest.RaftMember) bool {
		behind := slices.ContainsFunc(before, func(b hosttest.RaftMember) bool { return b.Applied > m.Applied })
		return behind || !m.Healthy || m.Role == hosttest.RaftJoining
	}
	if len(after) != masters || slices.ContainsFunc(after, weak) {
		return fmt.Errorf("a master is missing, behind or unhealthy: %+v", after)
	}
	return nil
}

func (d *daemons) schedulersWhole(ctx context.Context) error {
	var members []group.Member
	if err := d.admin.get(ctx, d.anyScheduler(), "/v1/members", &members); err != nil {
		return err
	}
	weak := func(m group.Member) bool { return m.Role != "leader" && m.Role != "follower" }
	if len(members) != masters || slices.ContainsFunc(members, weak) {
		return fmt.Errorf("a scheduler is missing or unavailable: %+v", members)
	}
	return nil
}

// clusterStatus is a part of the output of `mezzo status`.
type clusterStatus struct {
	Problems []string
	Agents   map[string]float64
}

const statusLane = "mezzo status"

// askStatus runs `mezzo status`, and notes the result on the timeline. It returns an error unless the cluster is healthy.
func (g *game) askStatus(ctx context.Context) (s clusterStatus, _ error) {
	from := g.now()
	out, err := g.admin.mezzo(ctx, "status", "-o", "json")
	if json.Unmarshal([]byte(out), &s) == nil && len(s.Problems) > 0 {
		err = fmt.Errorf("mezzo status: %s", strings.Join(s.Problems, "; "))
	}
	g.note(statusLane, from, err)
	return s, err
}

var (
	epochLine = regexp.MustCompile(`msg="this master is the leader".* epoch=(\d+)`)
	// panicLine also matches a panic from which a daemon has recovered.
	panicLine = regexp.MustCompile(`(panic: |fatal error: |internal error; please report it).*`)
	// exitLine matches what `mezzo cluster` logs when a master or an agent exits by itself. It ignores schedulers, because
	// a scheduler exits on purpose to hand over leadership.
	exitLine = regexp.MustCompile(`Restarting the (?:master|agent) \(exit status.*`)
)

// judge checks the daemons' logs. It reads them at most every 30 seconds, because they get large.
func (d *daemons) judge() {
	if d.now() > d.judged+30*time.Second {
		d.judged = d.now()
		d.readLogs()
	}
}

func (d *daemons) finish(context.Context) error {
	d.readLogs()
	return nil
}

func (d *daemons) readLogs() {
	leaders := map[string]string{}
	for n := 1; n <= machines; n++ {
		m := d.machines[n]
		for _, found := range epochLine.FindAllStringSubmatch(m.log("master"), -1) {
			if other := leaders[found[1]]; other != "" {
				d.breach(daemonsSound, "epoch %s was led by %s and by %s", found[1], other, m.name)
			}
			leaders[found[1]] = m.name
		}
		for _, daemon := range []string{"master", "agent", "jobs", "command"} {
			if line := panicLine.FindString(m.log(daemon)); line != "" {
				d.breach(daemonsSound, "%s.log of %s has a panic: %.200s", daemon, m.name, line)
			}
		}
		for _, line := range exitLine.FindAllString(m.log("command"), -1) {
			// The release's command doesn't know that a daemon exits with 75 to change its settings.
			if !strings.Contains(line, "no space left on device") && !strings.Contains(line, "(exit status 75)") {
				d.breach(daemonsSound, "on %s: %s", m.name, line)
			}
		}
	}
	if len(leaders) == 0 {
		d.breach(daemonsSound, "no log names a leader")
	}
}
