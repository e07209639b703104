package command

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/moby/term"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/catalog"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cmdline"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

type installer struct {
	*app

	catalog          catalog.Catalog
	values           settings
	name             string
	reset            []string
	defaults, source bool
}

func (a *app) newInstall() *cobra.Command {
	i := &installer{app: a, values: settings{hclfile.Inputs{Values: map[string]string{}}}}
	c := command("install [NAME]", "Run a packaged job from a catalog",
		"mezzo install                 # list the packages\nmezzo install hello           # asks for the settings\nmezzo install hello --set count=3 --yes", i.run)
	c.Long = c.Short + ". If the package is installed, the settings that you\nleave out keep their values, and the command shows what changes."
	f := c.Flags()
	f.StringVar((*string)(&i.catalog), "catalog", os.Getenv("MEZZO_CATALOG"), "`FOLDER` or URL with the packages (env MEZZO_CATALOG) (default: built in)")
	f.StringVar(&i.name, "name", "", "give the job another `NAME`; with several jobs, they become NAME/JOB")
	f.BoolVarP(&i.defaults, "yes", "y", false, "use the stored settings and the defaults without asking")
	f.StringSliceVar(&i.reset, "reset", nil, "give the setting `NAME` its default again; can be repeated")
	f.BoolVar(&i.source, "show", false, "print the package instead of running it")
	return a.waiting(i.values.addFlag(c))
}

func (i *installer) run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return i.list(ctx)
	}
	f, err := i.catalog.Get(ctx, args[0])
	if err != nil {
		return err
	}
	if i.source {
		fmt.Print(printable(string(f.Source)))
		return nil
	}
	return i.install(ctx, f, args[0])
}

// install starts from the settings that the package has, if it's installed.
func (i *installer) install(ctx context.Context, f *jobfile.File, name string) error {
	monitoring := i.catalog == "" && name == job.MonitoringJob
	if monitoring {
		i.client.UseTeam(team.Monitoring)
	}
	old, err := i.app.findInstalled(ctx, f, name, i.jobNames(f))
	if err != nil && !(monitoring && leader.IsStatus(err, http.StatusForbidden)) { // its team may not exist yet
		return err
	}
	if err := i.chooseValues(ctx, f, old); err != nil {
		return err
	}
	jobs, err := f.Jobs(i.values.Values)
	if err != nil {
		return err
	}
	if monitoring {
		if err := i.enterMonitoringTeam(ctx); err != nil {
			return err
		}
	}
	if i.name != "" {
		rename(jobs, i.name)
	}
	for n, s := range jobs {
		jobs[n].Meta = job.Merge(s.Meta, map[string]string{packageKey: name, settingsKey: recordSettings(f, i.values.Values)})
	}
	s := job.Submission{Jobs: jobs, Expect: old.versions}
	if old.values != nil && i.output != "json" {
		i.showChanges(ctx, f, old, s)
	}
	return i.submit(ctx, s)
}

// chooseValues completes the values from --set with the user's answers, and then with the stored ones.
func (i *installer) chooseValues(ctx context.Context, f *jobfile.File, old installed) error {
	kept, err := old.kept(f, i.reset)
	if err != nil {
		return err
	}
	unknown := slices.DeleteFunc(slices.Clone(old.unknown), func(name string) bool {
		_, given := i.values.Values[name]
		return given || slices.Contains(i.reset, name)
	})
	if len(unknown) > 0 {
		return fmt.Errorf("can't read some settings from the installed jobs; pass each with --set, or take the defaults with --reset %s",
			strings.Join(unknown, ","))
	}
	if !i.defaults && term.IsTerminal(os.Stdin.Fd()) {
		if err := i.ask(ctx, f, kept); err != nil {
			return err
		}
	}
	maps.Copy(kept, i.values.Values)
	i.values.Values = kept
	return nil
}

// showChanges prints the settings, and which parts of the jobs change. It leaves out the parts' values, which can have sensitive settings.
func (i *installer) showChanges(ctx context.Context, f *jobfile.File, old installed, s job.Submission) {
	for _, line := range old.changes(f, i.values.Values) {
		say("%s", line)
	}
	var plans []job.Plan
	_ = i.client.Post(ctx, "/v1/plan", s, &plans) // the real request reports the same error
	for _, p := range plans {
		var parts []string
		for _, change := range p.Changes {
			if part, _, _ := strings.Cut(change, ": "); part != "meta."+settingsKey {
				parts = append(parts, part)
			}
		}
		if len(parts) > 0 {
			say("%s: changes %s", p.Job, strings.Join(parts, ", "))
		}
	}
}

// jobNames returns the names that the package's jobs get.
func (i *installer) jobNames(f *jobfile.File) []string {
	names := f.JobNames()
	for n := 0; i.name != "" && n < len(names); n++ {
		names[n] = renamed(names[n], i.name, len(names))
	}
	return names
}

// renamed returns the name that --name gives to one of a package's jobs.
func renamed(own, name string, jobs int) string {
	if jobs == 1 {
		return name
	}
	return name + "/" + own
}

func rename(jobs []job.Spec, name string) {
	names := map[string]string{}
	for n, s := range jobs {
		jobs[n].Name = renamed(s.Name, name, len(jobs))
		names[s.Name] = jobs[n].Name
	}
	for _, s := range jobs {
		for _, others := range [][]string{s.After, s.AfterStart, s.Task.Dispatches} {
			for n, other := range others {
				others[n] = cmp.Or(names[other], other)
			}
		}
		for n, d := range s.Dependencies {
			s.Dependencies[n].Job = cmp.Or(names[d.Job], d.Job)
		}
	}
}

func (i *installer) ask(ctx context.Context, f *jobfile.File, kept map[string]string) error {
	for _, v := range f.Variables {
		question := fmt.Sprintf("%s (%s)", v.Description, v.Name)
		_, stored := kept[v.Name]
		if stored {
			question += " [" + showSetting(f, v, kept) + "]"
		} else if v.Default != nil {
			question += " [" + f.DefaultOf(v) + "]"
		}
		for _, done := i.values.Values[v.Name]; !done; {
			answer, err := cmdline.Ask(ctx, os.Stdin, os.Stderr, printable(question)+": ")
			if err != nil {
				return fmt.Errorf("no value for %s", v.Name)
			}
			if done = stored || v.Default != nil; strings.TrimSpace(answer) != "" {
				i.values.Values[v.Name], done = answer, true
			}
		}
	}
	return nil
}

func (i *installer) list(ctx context.Context) error {
	names, err := i.catalog.Names(ctx)
	if err != nil {
		return fmt.Errorf("list the catalog %s: %w", i.catalog, err)
	}
	descriptions := map[string]string{}
	for _, name := range names {
		if f, err := i.catalog.Get(ctx, name); err == nil {
			descriptions[name] = fmt.Sprintf("%.200s", f.Description)
		} else {
			descriptions[name] = fmt.Sprintf("broken: %.200v", err)
		}
	}
	return i.show(descriptions, func() {
		printTable("PACKAGE DESCRIPTION", names, func(name string) []any { return []any{name, descriptions[name]} })
	})
}
