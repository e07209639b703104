package jobfile

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

func read(text string) ([]job.Spec, error) {
	f, err := Read("test.hcl", strings.NewReader(text))
	if err != nil {
		return nil, err
	}
	return f.Jobs(nil)
}

func withCommand(expression string) string {
	return "job \"a\" {\ntask {\ncommand = " + expression + "\n}\n}\n"
}
func withSetting(line string) string {
	return "job \"a\" {\ntask { command = \"x\" }\n" + line + "\n}\n"
}

// doubling returns locals that each use the one before twice.
func doubling(format string) string {
	text := "locals {\nl0 = \"x\"\n"
	for i := range 40 {
		text += fmt.Sprintf("l%d = %s\n", i+1, fmt.Sprintf(format, i))
	}
	return text + "}\n"
}

var bad = [][2]string{
	{"", "no job"},
	{`variable "x" {}`, "--set x=VALUE"},
	{withSetting("update { drain = 5s }"), `write "5s"`},
	{withCommand("var.x"), `no variable "x"`},
	{"variable \"x\" {\ntype = number\ndefault = \"1e99999999\"\n}", "too many digits"},
	{`variable "x" { type = set(number) }`, "sets"},
	{doubling(`"${local.l%d}${local.l%[1]d}"`), "longer than a job"},
	{doubling(`[local.l%d, local.l%[1]d]`), "longer than a job"},
	{withSetting("cuont = 3"), `test.hcl:3,1-6: Unsupported argument`},
	{withSetting("count = 10001"), "between 0 and 10000"},
	{withSetting(`count = "1e99999999"`), "whole number"},
	{withSetting(`update { drain = 5 }`), "update.drain must be a duration"},
	{withSetting(`update { max_surge = 0 }`), "max_unavailable"},
	{withSetting(`cron { schedule = "0 0 30 2 *" }`), "no such day"},
	{withSetting(`cron { schedule = "TZ=x" }`), "5 fields"},
	{withSetting(`constraint "rack" {}`), "needs one of"},
	{withSetting(`constraint "rack" { like = "a)|(b" }`), "unexpected )"},
	{withSetting(`constraint "rack" { like = "(abc){1000}" }`), "too large"},
	{withSetting(`constraint "rack" { like = "\\pL{100}" }`), "too large"},
	{withCommand("\"x\"\nhealth {}"), `port "http" {}`},
	{withCommand("\"x\"\ncpus = \"Inf\""), "Inf"},
	{withCommand(`"echo ${PORT}"`), "$${NAME}"},
	{withCommand(`file("/etc/shadow")`), "can't read your files"},
	{withCommand(`"%{ for a in [1] }x%{ endfor }"`), "loops"},
	{withCommand(`"1e999999999" + 0`), "arithmetic"},
	{withCommand(`-"1e999999999"`), "arithmetic"},
	{withCommand(`1e999999999`), "exponent"},
	{withCommand(strings.Repeat("[", 1000)), "levels"},
	{withCommand(strings.Repeat("!", 1000)), "operators"},
	{withCommand(`"` + strings.Repeat("${var.x}", 501) + `"`), "500 uses"},
	{withCommand(`"` + strings.Repeat("x", job.MaxSize) + `"`), "64 KiB"},
	{strings.Repeat(" ", maxFile+1), "256 KiB"},
}

func TestBadFiles(t *testing.T) {
	t.Parallel()
	for _, c := range bad {
		if _, err := read(c[0]); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%.100q: got %v, want %q", c[0], err, c[1])
		}
	}
}

// A variable without a type is a string. Only JobsWith can read the environment, so a package can't.
func TestVariablesAndLocals(t *testing.T) {
	t.Setenv("MEZZO_VAR_n", "3")
	f, err := Read("test.hcl", strings.NewReader(`variable "n" { default = 2 }
		locals { word = var.n == "2" ? "two" : "other" }
		`+withCommand(`"echo ${local.word} ${var.n}"`)))
	if err != nil {
		t.Fatal(err)
	}
	for want, in := range map[string]hclfile.Inputs{
		"echo two 2": {}, "echo other 3": {Environment: true}, "echo other many": {Environment: true, Values: map[string]string{"n": "many"}},
	} {
		if jobs, err := f.JobsWith(in); err != nil || jobs[0].Task.Command != want {
			t.Errorf("got %+v, %v; want %q", jobs, err, want)
		}
	}
}

// The client and the scheduler both normalize a job, and must get the same.
func FuzzRead(f *testing.F) {
	f.Add(withSetting(`type = "system"`))
	for _, c := range bad {
		f.Add(c[0])
	}
	f.Fuzz(func(t *testing.T, text string) {
		jobs, _ := read(text)
		for _, s := range jobs {
			if again := s; again.Normalize() == nil && !reflect.DeepEqual(s, again) {
				t.Errorf("%+v became %+v", s, again)
			}
		}
	})
}

func TestExamplesInTheDocs(t *testing.T) {
	t.Parallel()
	var text []byte
	for _, name := range []string{"jobs", "job-updates", "job-volumes", "volume-backups", "batch-jobs", "gangs", "service-discovery"} {
		page, err := os.ReadFile("../../../docs/" + name + ".md")
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, page...)
	}
	dir := t.TempDir()
	os.WriteFile(filepath.Join(dir, "shop.conf"), []byte("setting"), 0o600)
	os.WriteFile(filepath.Join(dir, "web.conf.tpl"), regexp.MustCompile("(?s)```text\n(upstream.*?)```").FindSubmatch(text)[1], 0o600)
	for _, block := range regexp.MustCompile("(?s)```hcl\n(.*?)```").FindAllSubmatch(text, -1) {
		os.WriteFile(filepath.Join(dir, "job.hcl"), block[1], 0o600)
		f, err := Open(filepath.Join(dir, "job.hcl"))
		if err == nil {
			_, err = f.Jobs(nil)
		}
		if err != nil {
			t.Errorf("%s: %v", block[1], err)
		}
	}
}

func TestTCPRouteChecksItsOwnPort(t *testing.T) {
	t.Parallel()
	s := job.Spec{Name: "db", Routes: []job.Route{{TCPPort: 5432}}, Task: job.Task{Image: "postgres"}}
	if err := Complete(&s); err != nil || s.Routes[0].Port != "5432" || s.Task.Ready == nil || s.Task.Ready.Number != 5432 {
		t.Errorf("got %v, the route %+v and the check %+v", err, s.Routes[0], s.Task.Ready)
	}
}
