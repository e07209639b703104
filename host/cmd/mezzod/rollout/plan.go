package rollout

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// Plan is what a change would do, as the daemons themselves say.
type Plan struct {
	Revision int `json:"revision"`
	// Kinds groups the machines that have given the same answers.
	Kinds []*Kind `json:"kinds"`
	// The daemons in Down follow when they return. Those in Apart were set up by hand, or are of an earlier release.
	Down  []Daemon `json:"down"`
	Apart []Daemon `json:"apart"`

	target   clusterfile.Revision
	rollback bool
	before   Stored
	survey   *survey
	machines []*Machine
}

// Kind is a group of machines on which a change does the same.
type Kind struct {
	Names []string `json:"machines"`
	// Answers has the daemons that change, or whose own file overrides a setting.
	Answers []Answer `json:"daemons"`

	machines []*Machine
}

// Answer is what a change does to one daemon.
type Answer struct {
	Daemon     string                  `json:"daemon"`
	Effect     replica.SettingsEffect  `json:"effect"`
	Changes    []replica.SettingChange `json:"changes,omitempty"`
	Overridden []string                `json:"overridden,omitempty"`
}

func (a Answer) changes() bool { return a.Effect != replica.NoEffect || len(a.Changes) > 0 }

func (k *Kind) changes() bool { return slices.ContainsFunc(k.Answers, Answer.changes) }

// Plan has all daemons check a change. It changes no machine, except that it ends the trial of an interrupted command.
func (d *Driver) Plan(ctx context.Context, choose func(Stored) (Change, error)) (*Plan, error) {
	stored, err := Read(ctx, d.client)
	if err != nil {
		return nil, err
	}
	change, err := choose(stored)
	if err != nil {
		return nil, err
	}
	if err := d.endTrials(ctx, &stored.Document); err != nil {
		return nil, err
	}
	s, err := d.propose(ctx, change)
	if err != nil {
		return nil, err
	}
	p := &Plan{
		Revision: change.Revision.Number, Down: append([]Daemon{}, s.down...), Apart: append([]Daemon{}, s.apart...),
		target: change.Revision, rollback: change.rollback, before: stored, survey: s, machines: s.sorted(),
	}
	if len(p.machines) == 0 {
		return nil, errors.New("no machine follows the cluster's file; that takes machines from `mezzo cluster init` and `join`, " +
			"and masters of release 0.4.0 or later")
	}
	if !change.rollback {
		if err := p.checkGroups(); err != nil {
			return nil, err
		}
	}
	return p, p.readAnswers()
}

// propose returns a survey in which all daemons have answered. One that stops answering counts as down.
func (d *Driver) propose(ctx context.Context, change Change) (*survey, error) {
	proposal := &clusterfile.Proposal{ID: rand.Text(), Revision: change.Revision}
	proposal.Revision.Text = cmp.Or(change.Source, change.Revision.Text)
	if err := d.edit(ctx, "propose a cluster's file", func(s *Stored) { s.Document.Proposal = proposal }); err != nil {
		return nil, err
	}
	return d.awaitAll(ctx, 0, reconnectTime, func(r *replica.SettingsReport) error {
		if r.Check == nil || r.Check.Proposal != proposal.ID {
			return errors.New("hasn't checked the file")
		}
		return nil
	})
}

// readAnswers sorts the machines into kinds. The error has each refusal once.
func (p *Plan) readAnswers() error {
	kinds, refusing := map[string]*Kind{}, map[string][]*Machine{}
	var refusals []string
	for _, m := range p.machines {
		if err := m.checkAgents(); err != nil {
			return err
		}
		answers := []Answer{}
		for _, daemon := range m.Daemons {
			check := daemon.Settings.Check
			a := Answer{daemon.Kind, check.Effect, check.Changes, check.Overridden}
			if check.Problem != "" {
				refusal := fmt.Sprintf("the %s refuses the file: %s", daemon.Kind, check.Problem)
				if refusing[refusal] == nil {
					refusals = append(refusals, refusal)
				}
				refusing[refusal] = append(refusing[refusal], m)
			} else if a.changes() || len(a.Overridden) > 0 {
				answers = append(answers, a)
			}
		}
		key := string(encode(answers))
		if kinds[key] == nil {
			kinds[key] = &Kind{Answers: answers}
			p.Kinds = append(p.Kinds, kinds[key])
		}
		kinds[key].machines, kinds[key].Names = append(kinds[key].machines, m), append(kinds[key].Names, m.String())
	}
	var all []error
	for _, refusal := range refusals {
		all = append(all, fmt.Errorf("on %s, %s", ListOf(refusing[refusal]), refusal))
	}
	return errors.Join(all...)
}

// checkGroups refuses patterns that match no machine, and new blocks that no machine could try.
func (p *Plan) checkGroups() error {
	file, err := clusterfile.Parse("the cluster's file", []byte(p.target.Text))
	if err != nil {
		return err
	}
	var mistakes []error
	for _, g := range file.Groups {
		unchanged := strings.Contains(p.before.Document.Current.Text, string(g.Block.Range().SliceBytes(file.Source)))
		if unchanged && len(p.Down) > 0 { // the masters don't know the host names of all machines that are off
			continue
		}
		unmatched := slices.IndexFunc(g.Hosts, func(pattern string) bool { return !p.knowsHost(pattern) })
		if unmatched >= 0 {
			mistakes = append(mistakes, fmt.Errorf("machines %q: the pattern %q matches no machine; the host names are %s",
				g.Name, g.Hosts[unmatched], cli.SomeOf(p.hosts())))
		} else if !slices.ContainsFunc(p.hosts(), g.Has) {
			mistakes = append(mistakes, fmt.Errorf("machines %q: all of its machines are off, so none can try the change; start one", g.Name))
		}
	}
	return errors.Join(mistakes...)
}

func (p *Plan) hosts() (hosts []string) {
	for _, m := range p.machines {
		hosts = append(hosts, m.Host)
	}
	return slices.Compact(hosts)
}

func (p *Plan) knowsHost(pattern string) bool {
	return slices.ContainsFunc(p.hosts(), func(host string) bool { return clusterfile.Matches(pattern, host) }) ||
		slices.ContainsFunc(p.Down, func(d Daemon) bool { return clusterfile.Matches(pattern, d.Name) })
}

// IsFirst reports whether the plan gives the cluster its first file.
func (p *Plan) IsFirst() bool { return p.before.Document.Current.Number == 0 && p.Revision > 0 }

// Pending reports whether there is anything to store, to finish or to repair.
func (p *Plan) Pending() bool {
	d := p.before.Document
	return d.Current != p.target || len(d.Assignments) > 0 || p.before.unfinished() != nil || slices.ContainsFunc(p.Kinds, (*Kind).changes) ||
		p.survey.checkReports(p.machines, runs(p.Revision, "")) != nil
}

// Show prints the difference for each kind of machine, and names the daemons that are left out.
func (p *Plan) Show(w io.Writer) {
	line := func(format string, args ...any) { fmt.Fprintln(w, cli.Escape(fmt.Sprintf(format, args...))) }
	effects := map[replica.SettingsEffect]string{
		replica.NoEffect: "keeps running as it is", replica.ReloadPlugins: "reloads its plugins", replica.RestartDaemon: "restarts",
	}
	for _, k := range p.Kinds {
		if len(k.Answers) == 0 {
			line("On %s: no setting changes.", cli.SomeOf(k.Names))
		} else {
			line("On %s:", cli.SomeOf(k.Names))
		}
		for _, a := range k.Answers {
			line("  The %s %s.", a.Daemon, effects[a.Effect])
			for _, c := range a.Changes {
				line("    %s", describe(c))
			}
			for _, path := range a.Overridden {
				line("    ! %s is overridden by the machine's own file", path)
			}
		}
		line("")
	}
	if len(p.Down) > 0 {
		line("These don't answer, and follow when they return: %s.", DaemonList(p.Down))
	}
	if len(p.Apart) > 0 {
		line("These don't follow the file, since they were set up by hand or run an earlier release: %s.", DaemonList(p.Apart))
	}
}

func describe(c replica.SettingChange) string {
	oneLine := func(expression string) string { return strings.Join(strings.Fields(expression), " ") }
	switch {
	case c.Old == "" && c.New == "":
		return "~ " + c.Path
	case c.Old == "":
		return fmt.Sprintf("+ %s = %s", c.Path, oneLine(c.New))
	case c.New == "":
		return fmt.Sprintf("- %s = %s", c.Path, oneLine(c.Old))
	}
	return fmt.Sprintf("~ %s: %s -> %s", c.Path, oneLine(c.Old), oneLine(c.New))
}

// DaemonList names some daemons in a message.
func DaemonList(daemons []Daemon) string {
	var names []string
	for _, d := range daemons {
		names = append(names, d.Kind+" "+d.Name)
	}
	return cli.SomeOf(names)
}
