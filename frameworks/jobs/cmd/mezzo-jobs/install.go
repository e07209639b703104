package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/moby/term"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/catalog"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

type installer struct {
	*app

	catalog          catalog.Catalog
	values           settings
	name             string
	defaults, source bool
}

func (a *app) newInstall() *cobra.Command {
	i := &installer{app: a, values: settings{hclfile.Inputs{Values: map[string]string{}}}}
	c := command("install [NAME]", "Run a packaged job from a catalog",
		"mezzo install                 # list the packages\nmezzo install hello           # asks for the settings\nmezzo install hello --set count=3 --yes", i.run)
	f := c.Flags()
	f.StringVar((*string)(&i.catalog), "catalog", os.Getenv("MEZZO_CATALOG"), "`FOLDER` or URL with the packages (env MEZZO_CATALOG) (default: built in)")
	f.StringVar(&i.name, "name", "", "give the job another `NAME`; with several jobs, they become NAME/JOB")
	f.BoolVarP(&i.defaults, "yes", "y", false, "use the defaults without asking")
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
	if !i.defaults && term.IsTerminal(os.Stdin.Fd()) {
		if err := i.ask(ctx, f); err != nil {
			return err
		}
	}
	jobs, err := f.Jobs(i.values.Values)
	if err != nil {
		return err
	}
	if i.catalog == "" && args[0] == scheduler.MonitoringJob {
		if err := i.enterMonitoringTeam(ctx); err != nil {
			return err
		}
	}
	if i.name != "" {
		rename(jobs, i.name)
	}
	if err := i.claim(ctx, jobs, args[0]); err != nil {
		return err
	}
	return i.submit(ctx, job.Submission{Jobs: jobs})
}

// claim marks jobs as those of a package, which must not replace any others.
func (i *installer) claim(ctx context.Context, jobs []job.Spec, name string) error {
	for n, s := range jobs {
		all, err := i.history(ctx, s.Name)
		if err != nil && !leader.IsStatus(err, http.StatusNotFound) {
			return err
		}
		if err == nil && all[len(all)-1].Spec.Meta["package"] != name {
			return fmt.Errorf("there already is a job %q that isn't from this package; pass --name", s.Name)
		}
		jobs[n].Meta = job.Merge(s.Meta, map[string]string{"package": name})
	}
	return nil
}

func rename(jobs []job.Spec, name string) {
	if len(jobs) == 1 {
		jobs[0].Name = name
		return
	}
	names := map[string]string{}
	for n, s := range jobs {
		jobs[n].Name = name + "/" + s.Name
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

func (i *installer) ask(ctx context.Context, f *jobfile.File) error {
	lines, read := bufio.NewScanner(os.Stdin), make(chan bool, 1)
	for _, v := range f.Variables {
		question := fmt.Sprintf("%s (%s)", v.Description, v.Name)
		if v.Default != nil {
			question += " [" + strings.Trim(string(v.Default.Expr.Range().SliceBytes(f.Source)), `"`) + "]"
		}
		for _, done := i.values.Values[v.Name]; !done; {
			fmt.Fprint(os.Stderr, printable(question), ": ")
			go func() { read <- lines.Scan() }()
			select {
			case <-ctx.Done():
				return ctx.Err()
			case ok := <-read:
				if !ok {
					return fmt.Errorf("no value for %s", v.Name)
				}
			}
			if done = v.Default != nil; strings.TrimSpace(lines.Text()) != "" {
				i.values.Values[v.Name], done = lines.Text(), true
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
		table("PACKAGE DESCRIPTION", names, func(name string) []any { return []any{name, descriptions[name]} })
	})
}
