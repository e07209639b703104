package jobfile

import (
	"bytes"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func readBack(t *testing.T, text []byte) job.Spec {
	t.Helper()
	f, err := Read("converted.hcl", bytes.NewReader(text))
	if err != nil {
		t.Fatalf("%v in:\n%s", err, text)
	}
	jobs, err := f.Jobs(nil)
	if err != nil {
		t.Fatalf("%v in:\n%s", err, text)
	}
	return jobs[0]
}

func TestFormatLeavesOutOnlyDefaults(t *testing.T) {
	t.Parallel()
	const want = `job "shop/web" {
  count   = 0
  aliases = ["my_web"]

  task {
    env = {
      HOME  = "$${HOME}"
      "a.b" = ""
      "for" = "x"
    }
    cpus     = 0.25
    image    = "nginx"
    networks = ["host"]

    port "http" {
      prefer = 8080
    }

    port "dns" {
      protocol = "udp"
    }

    file "/etc/motd" {
      content = <<EOT
Hello,
  $${USER}
EOT
    }
  }

  update {
    max_surge       = 0
    max_unavailable = 1
    auto_rollback   = false
  }
}
`
	got, err := Format([]job.Spec{readBack(t, []byte(want))})
	if err != nil || string(got) != want {
		t.Errorf("got %v:\n%s", err, got)
	}
}

func TestFormatSaysWhatFilesCannot(t *testing.T) {
	t.Parallel()
	// A job file can't express this command, because HCL merges the letter and the combining accent into one character.
	s := job.Spec{Name: "web", Task: job.Task{Command: "echo e\u0301", Watch: &job.Check{Command: "true"}}}
	text, differences, err := FormatJob(s)
	if err != nil || !strings.HasPrefix(differences[0], "task.command: ") || !strings.Contains(string(text), `#   task.watch.command: "true" -> none`) {
		t.Errorf("got %v, %q:\n%s", err, differences, text)
	}
	readBack(t, text)
}

// Random values are built from these pieces: text that is special in HCL, and values that some fields need in order to be valid.
var (
	awkward = []string{"$", "%", "{", "}", "${", "%{", "$${", "%%{", "~", `"`, `\`, "\n", "\n", "\r\n", "\t", " ", "\x01", "é", "\U0001F600", "#", "EOT", "for", "null", "a"}
	words   = []string{
		"web", "http", "/data", "/srv", "data", "7s", "90m", "0640", "batch", "system", "udp", "canary", "blue-green", "host", "cluster", "cpus", "mem",
		"@daily", "Asia/Tokyo", "wait", "shop.example.com", "none", "secret", "signal", "SIGUSR1", "nofile=1024", "shm-size=1g", "failure", "oldest",
		"ops@example.com", "https://example.com/x", "aGk=", "80", "20GiB", "sha256:" + strings.Repeat("ab", 32), "init", "sidecar",
	}
	numbers = []float64{0, 1, 2, 3, 50, 80, 200, 8080, -7, 0.1, 1.5, 1234.567}
)

// mutator changes random settings of jobs.
type mutator struct{ *rand.Rand }

func (m mutator) text() string {
	if m.IntN(3) > 0 {
		return words[m.IntN(len(words))]
	}
	var text string
	for range m.IntN(8) {
		text += awkward[m.IntN(len(awkward))]
	}
	return text + strings.Repeat("\n", m.IntN(3))
}

// change gives a new value to a random part of v.
func (m mutator) change(v reflect.Value) {
	number := numbers[m.IntN(len(numbers))]
	switch v.Kind() {
	case reflect.Struct:
		m.changeFields(v)
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		m.change(v.Elem())
	case reflect.Slice:
		if v.Len() == 0 || v.Len() < 3 && m.IntN(3) == 0 {
			v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
		}
		m.change(v.Index(v.Len() - 1))
	case reflect.Map:
		item := reflect.New(v.Type().Elem()).Elem()
		m.change(item)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf(m.text()), item)
	case reflect.String:
		v.SetString(m.text())
	case reflect.Bool:
		v.SetBool(m.IntN(2) == 0)
	default:
		v.Set(reflect.ValueOf(number).Convert(v.Type()))
	}
}

// changeFields changes a few fields that have an HCL form, and fills in those that are required.
func (m mutator) changeFields(v reflect.Value) {
	for field, value := range v.Fields() {
		f := formOf(field)
		missing := value.IsZero() && f.kind != optionalForm && f.kind != blockForm
		if f.name != "" && (missing || m.IntN(v.NumField()+1) == 0 || field.Name == "Task" && m.IntN(2) == 0) {
			m.change(value)
		}
	}
}

// origins are the jobs that the mutator starts from. They contain the settings that are valid only in combination.
var origins = []string{
	`{"task": {"image": "nginx"}}`,
	`{"type": "batch", "gang": true, "restart": {"retries": 2}, "task": {"image": "nginx"}}`,
	`{"type": "batch", "cron": {"schedule": "@daily"}, "task": {"command": "true", "secret": [{"name": "key", "file": "key", "mode": "0440"}]}}`,
	`{"task": {"image": "nginx", "port": [{"name": "http"}], "ready": {"port": "http", "path": "/up"},
		"volume": [{"path": "/var/lib", "name": "data", "shared": true, "size": "1GiB"}],
		"upload": [{"source": ".", "path": "/app", "read_only": true}],
		"file": [{"path": "/a", "content": "a", "mode": "0400", "template": true, "signal": "SIGUSR1"}]}}`,
}

// job returns a valid job that has gone through many random changes.
func (m mutator) job(t *testing.T) *job.Spec {
	t.Helper()
	s := &job.Spec{Name: "shop/web"}
	if err := json.Unmarshal([]byte(origins[m.IntN(len(origins))]), s); err != nil {
		t.Fatal(err)
	}
	for range 150 {
		next := clone(s)
		m.change(reflect.ValueOf(next))
		if full := *next; full.Normalize() == nil && CheckTemplates(&full, nil) == nil {
			s = next
		}
	}
	return completed(s)
}

// markForms visits each field in v that has an hcl tag, recursively, and records in used whether the field has ever been set.
func markForms(v reflect.Value, used map[string]bool) {
	for _, item := range structsIn(v) {
		for field, value := range item.Fields() {
			if name := item.Type().Name() + "." + field.Name; formOf(field).name != "" {
				used[name] = used[name] || !value.IsZero()
				markForms(value, used)
			}
		}
	}
}

func TestFormattedJobsReadTheSame(t *testing.T) {
	t.Parallel()
	used := map[string]bool{}
	for seed := range uint64(60) {
		want := mutator{rand.New(rand.NewPCG(seed, 0))}.job(t)
		markForms(reflect.ValueOf(want), used)
		text, err := Format([]job.Spec{*want})
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if got := readBack(t, text); !bytes.Equal(encode(&got), encode(want)) {
			t.Fatalf("seed %d: %q in:\n%s", seed, job.Diff(&job.Version{Spec: *want}, &job.Version{Spec: got}), text)
		}
	}
	// Allow up to a fifth of the fields to stay unset, because some fields are valid only in rare combinations.
	all := len(used)
	maps.DeleteFunc(used, func(_ string, set bool) bool { return set })
	if unused := slices.Sorted(maps.Keys(used)); len(unused) > all/5 {
		t.Errorf("of %d fields, no job had %v; add valid values to words", all, unused)
	} else {
		t.Logf("of %d fields, no job had %v", all, unused)
	}
}

// Random jobs must be valid, so they can't cover every value of a field. This test writes each field on its own, valid or not.
func TestEveryFormIsWritten(t *testing.T) {
	t.Parallel()
	var check func(kind reflect.Type)
	check = func(kind reflect.Type) {
		for kind.Kind() == reflect.Pointer || kind.Kind() == reflect.Slice {
			kind = kind.Elem()
		}
		for field := range kind.Fields() {
			switch f := formOf(field); {
			case f.kind == blockForm:
				check(field.Type)
			case f.name != "":
				checkAttribute(t, field)
			}
		}
	}
	check(reflect.TypeFor[job.Spec]())
}

func checkAttribute(t *testing.T, field reflect.StructField) {
	t.Helper()
	for seed := range uint64(100) {
		want, got := reflect.New(field.Type), reflect.New(field.Type)
		mutator{rand.New(rand.NewPCG(seed, 1))}.change(want.Elem())
		text := append(tokensOf(want.Elem()).Bytes(), '\n')
		expression, problems := hclsyntax.ParseExpression(text, field.Name, hcl.InitialPos)
		if !problems.HasErrors() {
			problems = gohcl.DecodeExpression(expression, nil, got.Interface())
		}
		if problems.HasErrors() || !reflect.DeepEqual(want.Interface(), got.Interface()) {
			t.Fatalf("%s, seed %d: got %#v, %v from %s", field.Name, seed, got.Elem(), problems, text)
		}
	}
}
