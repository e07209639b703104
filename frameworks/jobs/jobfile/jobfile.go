// Package jobfile reads and writes jobs in HCL, and reads the templates in their files.
// Only clients read jobs, and only the scheduler fills in templates.
// It imports packages job, hclfile, sdk/python and deploy/monitoring.
package jobfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"github.com/mezzo-cluster/mezzo/deploy/monitoring"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// File is a file whose variables have no values yet.
type File struct {
	// Description says what the file's jobs are for.
	Description string `hcl:"description,optional"`
	// Variables are the values that `--set NAME=VALUE` can change.
	Variables []Variable `hcl:"variable,block"`
	Rest      hcl.Body   `hcl:",remain"`
	// Source is the text of the file.
	Source []byte

	name string
	body hcl.Body
	// dir is where the function file looks. It's empty for files that mustn't read others.
	dir string
	// included has the paths of the files that the function has read, by their content.
	included map[string]string
	// standIns has the content of those that HCL would change, by the text that stands for them.
	standIns map[string]string
}

// Variable is a setting of a file. It has what installers ask; package hclfile finds the value.
type Variable struct {
	Name string `hcl:"name,label"`
	// Description says what the variable means.
	Description string `hcl:"description,optional"`
	// Default is the value without `--set`. If there is none, the variable must be set.
	Default *hcl.Attribute `hcl:"default,optional"`
	// Type is such as `number` or `list(string)`.
	Type *hcl.Attribute `hcl:"type,optional"`
	// Sensitive keeps `mezzo install` from showing the value. A name such as `password`, `secret`, `token` or `api_key` does, too.
	Sensitive bool `hcl:"sensitive,optional"`
}

var sensitiveName = regexp.MustCompile(`(?i)pass(w|phrase|$)|secret|token|credential|(^|[_-])key$`)

// IsSensitive reports whether the variable's value must not be shown.
func (v Variable) IsSensitive() bool { return v.Sensitive || sensitiveName.MatchString(v.Name) }

// HasVariable reports whether the file declares a variable.
func (f *File) HasVariable(name string) bool {
	return slices.ContainsFunc(f.Variables, func(v Variable) bool { return v.Name == name })
}

// DefaultOf returns a variable's default as --set would take it, or "".
func (f *File) DefaultOf(v Variable) string {
	if v.Default == nil {
		return ""
	}
	if text, ok := constantText(v.Default.Expr); ok {
		return text
	}
	return string(v.Default.Expr.Range().SliceBytes(f.Source))
}

// Open reads one of the user's own files. It can include others from its folder and below.
func Open(path string) (*File, error) {
	r, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	f, err := Read(path, r)
	if err == nil {
		f.dir, f.included, f.standIns = filepath.Dir(path), map[string]string{}, map[string]string{}
	}
	return f, err
}

// Read reads a file that anybody may have written.
func Read(name string, r io.Reader) (*File, error) {
	source, err := ReadAtMost(r, maxFile)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	body, err := parse(name, source)
	if err != nil {
		return nil, err
	}
	f := &File{Source: hclfile.Text(source), name: name, body: body}
	return f, explain(gohcl.DecodeBody(body, nil, f))
}

// ReadAtMost reads everything, or fails if that is more than limit.
func ReadAtMost(r io.Reader, limit int) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if len(data) > limit {
		return nil, fmt.Errorf("it's larger than %d KiB", limit>>10)
	}
	return data, err
}

// Jobs returns the normalized jobs, for some values of the variables.
func (f *File) Jobs(values map[string]string) ([]job.Spec, error) {
	return f.JobsWith(hclfile.Inputs{Values: values})
}

// JobsWith is like Jobs, but can also take values from files and the environment.
func (f *File) JobsWith(in hclfile.Inputs) ([]job.Spec, error) {
	scope, _, problems := hclfile.Evaluate(f.body, in, hclfile.Options{Flag: "--set", Strings: true, Check: checkSize, Functions: map[string]function.Function{
		"file": function.New(&function.Spec{Params: []function.Parameter{{Name: "path", Type: cty.String}}, Type: function.StaticReturnType(cty.String), Impl: f.include}),

		"python_modules": pythonModules(),
		"mezzo_alerts":   newFunction(func([]cty.Value) (cty.Value, error) { return cty.StringVal(monitoring.Alerts), nil }),

		"mezzo_team_alerts": newFunction(teamAlerts, "text"),
	}})
	if err := explain(problems); err != nil {
		return nil, err
	}
	if len(scope.Warnings) > 0 {
		return nil, errors.New(scope.Warnings[0])
	}
	_, rest, _ := f.Rest.PartialContent(&hcl.BodySchema{Blocks: hclfile.Blocks()}) // Evaluate has checked them
	jobs, problems := f.decodeJobs(rest, scope.Context)
	if err := explain(problems); err != nil {
		return nil, err
	}
	if len(jobs) == 0 {
		return nil, fmt.Errorf(`%s has no job block`, f.name)
	}
	for n := range jobs {
		s := &jobs[n]
		if err := f.restore(s); err != nil {
			return nil, fmt.Errorf("%s: %w", f.name, err)
		}
		if err := Complete(s); err != nil {
			return nil, fmt.Errorf("%s: %w", f.name, err)
		}
		if err := CheckTemplates(s, f.included); err != nil {
			return nil, fmt.Errorf("%s: %w", f.name, err)
		}
	}
	return jobs, nil
}

// Complete normalizes a job, and gives it the checks that jobs from files have by default.
func Complete(s *job.Spec) error {
	// Without any check, an instance would get requests before it listens.
	t := &s.Task
	if s.Type != job.Batch && t.Ready == nil && len(t.Health) == 0 && !t.NoPortCheck && len(t.Ports) > 0 && t.Ports[0].Protocol != "udp" {
		t.Ready = &job.Check{}
	}
	addRouteCheck(s)
	return s.Normalize()
}

// addRouteCheck makes a job without port blocks and checks ready when the port of its first route accepts connections.
func addRouteCheck(s *job.Spec) {
	t := &s.Task
	if t.Ready != nil || len(t.Health) > 0 || len(s.Routes) == 0 {
		return
	}
	if number := t.RoutedPort(s.Routes[0].PortIn(t), &job.Instance{}); number != 0 {
		t.Ready = &job.Check{Number: int(number)}
	}
}

// explain returns the first few problems, one in each line.
func explain(problems hcl.Diagnostics) error {
	var all []error
	for _, d := range problems {
		d.Summary, d.Detail = hclfile.Explain(d)
		switch {
		case d.Detail == "Unsuitable value: value must be known": // follows from another
		case d.Subject == nil:
			all = append(all, errors.New(d.Summary+": "+d.Detail))
		default:
			all = append(all, d)
		}
	}
	if len(all) == 0 {
		all = problems.Errs()
	}
	return errors.Join(all[:min(len(all), 5)]...)
}
