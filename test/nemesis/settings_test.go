//go:build linux

package nemesis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const (
	rolloutsLane = "rollouts of the cluster's file"
	// rolloutTime limits one run of `mezzo cluster apply`, which may have to wait for a fault to end.
	rolloutTime = 5 * time.Minute
	// badMark begins each file that no machine may keep.
	badMark = "# bad\n"
)

// paceFlags are for all commands that go through the machines.
var paceFlags = []string{"--yes", "--timeout=30s"}

// shortWatch is for the commands that put machines through a trial.
const shortWatch = "--healthy-for=1s"

// clusterFile restarts each master and agent with a number of its own. The last placeholder is for more blocks.
const clusterFile = `machines "all" {
  master { max_completed_frameworks = %[1]d }
  agent { max_sandboxes_per_principal = %[1]d }
}
%[2]s`

// flawCycle lists what the files add to clusterFile. Each flaw passes the checks, so that only a trial finds it.
func flawCycle() []string {
	const (
		noStart = "machines \"flawed\" {\nplugin \"hook\" \"site\" {\nconfig { task_resources = \"nonsense\" }\n}\n}\n"
		cutOff  = "machines \"flawed\" {\nagent {\nregion = \"unknown-to-the-masters\"\nzone = \"a\"\n}\n}\n"
	)
	return []string{"", noStart, "", cutOff}
}

// settings is an administrator who applies the cluster's file just before faults begin. Every second file is bad.
type settings struct {
	*game

	// rounds counts the rounds that could have had a rollout, and rollouts those that had one.
	rounds, rollouts int
	// applied is the number in the last file whose command has succeeded.
	applied int
}

func (s *settings) start() {}

// accompany starts a rollout for every second round, and gives it a head start. The returned function waits until it has ended.
// The other rounds show that the cluster heals in time without a command. A nil *settings starts none.
func (s *settings) accompany(r round) (await func()) {
	if s == nil || s.outdated || !r[0].fault.suitsCommands() {
		return nothing
	}
	if s.rounds++; s.rounds%2 == 0 {
		return nothing
	}
	ended, cycle := make(chan struct{}), flawCycle()
	flaw := cycle[(s.rollouts+int(*seed))%len(cycle)]
	s.client(func(ctx context.Context) {
		defer close(ended)
		_ = s.rollOut(ctx, flaw) // it may be bad, or a fault may make it fail
	})
	time.Sleep(time.Duration(2000+r[0].dice%10_000) * time.Millisecond)
	return func() { s.awaitEnd(ended) }
}

func (s *settings) awaitEnd(ended <-chan struct{}) {
	for {
		s.reviveAll()
		select {
		case <-ended:
			return
		case <-time.After(time.Second):
		}
	}
}

// rollOut applies a new file. If a fault leaves the rollout unfinished, it does what the command then asks for.
func (s *settings) rollOut(ctx context.Context, flaw string) error {
	s.rollouts++
	number := 1000 + s.rollouts
	text := fmt.Sprintf(clusterFile, number, flaw)
	if flaw != "" {
		text = badMark + text
	}
	err := s.command(ctx, "apply", cluster.Write(s.t, s.dir, "cluster.hcl", text))
	switch {
	case err == nil && flaw != "":
		s.breach(settingsHold, "a bad file was applied: %s", text)
	case err == nil:
		s.applied = number
	}
	limited, cancel := context.WithTimeout(ctx, rolloutTime)
	defer cancel()
	persist(limited, func() error {
		d, err := s.document(limited)
		if err == nil && len(d.Assignments) > 0 {
			err = s.command(limited, "rollback")
		}
		return err
	})
	return err
}

func (s *settings) command(ctx context.Context, args ...string) error {
	from := s.now()
	args = slices.Concat([]string{"cluster"}, args, paceFlags, []string{shortWatch})
	_, err := s.admin.mezzoWithin(ctx, rolloutTime, args...)
	s.note(rolloutsLane, from, err)
	s.t.Logf("%s rollout %d has ended: %v", s.clock(s.now()), s.rollouts, err)
	return err
}

// document returns the shared document, which is empty before the first rollout.
func (s *settings) document(ctx context.Context) (d clusterfile.Document, _ error) {
	var stored document.Document
	err := s.admin.get(ctx, s.anyMaster(), replica.Path+"/"+replica.ClusterFile.String(), &stored)
	switch {
	case leader.IsStatus(err, http.StatusNotFound):
		return d, nil
	case err != nil:
		return d, err
	}
	return d, json.Unmarshal(stored.Data, &d)
}

// states returns each daemon's copy of the cluster's file. It leaves out machines that are off.
func (s *settings) states() map[string]clusterfile.State {
	all := map[string]clusterfile.State{}
	for n, m := range s.machines {
		for _, daemon := range []string{"agent", "master", "jobs"} {
			if m.first != nil && (daemon == "agent" || s.hasMaster(n)) {
				var state clusterfile.State
				_ = json.Unmarshal([]byte(m.read(machineDir+"/"+daemon+"/cluster-file.json")), &state) // there is none at revision 0
				all[daemon+" of "+m.name] = state
			}
		}
	}
	return all
}

func (s *settings) judge() {
	for daemon, state := range s.states() {
		if strings.HasPrefix(state.Kept.Text, badMark) {
			s.breach(settingsHold, "the %s has kept the bad revision %d", daemon, state.Kept.Number)
		}
	}
}

// whole returns an error unless all daemons have kept the current revision, and run with its settings.
func (s *settings) whole(ctx context.Context, _ time.Duration) error {
	if s.rollouts == 0 {
		return nil
	}
	d, err := s.document(ctx)
	if err != nil {
		return err
	}
	for daemon, state := range s.states() {
		if state.Trying != nil || state.Kept != d.Current {
			return fmt.Errorf("the %s hasn't settled on revision %d: %+v", daemon, d.Current.Number, state)
		}
	}
	var number int
	_, _ = fmt.Sscanf(d.Current.Text, "machines \"all\" {\n master { max_completed_frameworks = %d", &number) // it stays 0 at revision 0
	if number < s.applied {
		s.breach(changesLast, "the file with %d was applied, but the cluster has: %s", s.applied, d.Current.Text)
	}
	if number == 0 {
		return nil
	}
	return s.checkFlags(ctx, fmt.Sprint(number))
}

// checkFlags asks each master and agent for the setting that it really uses.
func (s *settings) checkFlags(ctx context.Context, want string) error {
	var agents cluster.Slaves
	if err := s.admin.get(ctx, s.anyMaster(), "/slaves", &agents); err != nil {
		return err
	}
	var err error
	for _, agent := range agents.Slaves {
		err = errors.Join(err, s.checkFlag(ctx, s.anyMaster(), "/agents/"+agent.ID+"/flags", "max_sandboxes_per_principal", want))
	}
	for _, master := range s.allMasters() {
		err = errors.Join(err, s.checkFlag(ctx, master, "/flags", "max_completed_frameworks", want))
	}
	return err
}

func (s *settings) checkFlag(ctx context.Context, daemon, path, name, want string) error {
	var got struct{ Flags map[string]string }
	err := s.admin.get(ctx, daemon, path, &got)
	if err == nil && got.Flags[name] != want {
		return fmt.Errorf("%s%s has %s = %q, not %s", daemon, path, name, got.Flags[name], want)
	}
	return err
}

// finish checks the machines once more, since one of them may have been replaced after the last rollout.
func (s *settings) finish(ctx context.Context) error { return s.whole(ctx, 0) }
