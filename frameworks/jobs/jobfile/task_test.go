package jobfile

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// withoutForm says why some fields have no hcl tag.
var withoutForm = map[string]string{
	"Secret.Repository":      "only the scheduler's own tasks for backups have it",
	"Spec.ImageVolumePrefix": "the scheduler sets it",
	"Spec.ReserveIn":         "the scheduler sets it",
	"Spec.DispatchOf":        "the scheduler sets it",
	"Spec.PreviewBy":         "the scheduler sets it",
	"Spec.Person":            "the scheduler sets it",
	"Spec.OneOff":            "only commands that wait for the job set it",
	"Spec.Leased":            "only commands that wait for the job set it",
	"Task.TTYSize":           "`mezzo run -t` sets it",
	"Volume.Image":           "only one-off jobs can have it, and `mezzo run --image-volume` sets it",
	"Spec.HostNetwork":       `it's written as networks = ["host"]`,
	"Task.ImageDigest":       "the scheduler sets it",
	"Task.Name":              "it's the label of the task block",
	"Task.Containers":        "companions are further task blocks, which also do what Marathon's pods do",
	"Task.GPUFraction":       "it's written as gpus",
	"Task.Routed":            "it follows from the routes",
	"Task.ClusterNetwork":    "the scheduler sets it",
	"PrivateNetwork.ID":      "the scheduler sets it",
	"Build.Bases":            "only a Compose file can name another service's build",
	"Upload.Omit":            "the command sets it",
	"Task.Watch":             "only Marathon's API shows its result",
	"Check.AtAddress":        "the checks of job files go to the clients' address by default",
}

func TestEveryFieldHasAFormOrAReason(t *testing.T) {
	t.Parallel()
	excused := map[string]bool{}
	var visit func(reflect.Type)
	visit = func(of reflect.Type) {
		for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice {
			of = of.Elem()
		}
		if of.Kind() != reflect.Struct {
			return
		}
		for field := range of.Fields() {
			switch name := of.Name() + "." + field.Name; {
			case formOf(field).name != "":
				visit(field.Type)
			case withoutForm[name] == "":
				t.Errorf("a job file can't set %s: give it an hcl tag, or a reason in withoutForm", name)
			default:
				excused[name] = true
			}
		}
	}
	visit(reflect.TypeFor[job.Spec]())
	for name := range withoutForm {
		if !excused[name] {
			t.Errorf("%s needs no reason any more", name)
		}
	}
}

// jobBeside writes a job file and the other files to one folder, and reads the job. In body, a semicolon stands for a newline.
func jobBeside(t *testing.T, body string, others map[string]string) (job.Spec, error) {
	t.Helper()
	dir := t.TempDir()
	others["job.hcl"] = "job \"web\" {\n" + strings.ReplaceAll(body, ";", "\n") + "\n}\n"
	for name, content := range others {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f, err := Open(filepath.Join(dir, "job.hcl"))
	if err != nil {
		return job.Spec{}, err
	}
	jobs, err := f.Jobs(nil)
	if err != nil {
		return job.Spec{}, err
	}
	return jobs[0], nil
}

func TestSeveralTasks(t *testing.T) {
	t.Parallel()
	s, err := jobBeside(t, `route { host = "example.com" }
		task "proxy" {; lifecycle = "sidecar"; image = "envoy"; health { path = "/" }; }
		task "b" {; lifecycle = "init"; command = "b"; resources = { licenses = 1 }; }
		task "app" {; image = "app"; cpus = 1; limits = { cpus = 2 }; port "http" {}; persistent "data" { size = 10 }; }
		task "a" {; lifecycle = "init"; command = "a"; }`, map[string]string{})
	if err != nil {
		t.Fatal(err)
	}
	var order []string
	for _, m := range s.Task.Members() {
		order = append(order, m.Name)
	}
	if r := s.Task.Request(); strings.Join(order, " ") != "b a app proxy" || r.Mem != 4*128+32 || r.Custom["licenses"] != 1 {
		t.Errorf("got the tasks %q with %+v", order, r)
	}
	if text, differences, err := FormatJob(s); err != nil || len(differences) > 0 {
		t.Errorf("the job doesn't survive being written: %v\n%s", err, text)
	}
}

func TestBadTasks(t *testing.T) {
	t.Parallel()
	const main, side = `task { command = "a" };`, `task "b" {; command = "b"; lifecycle = "sidecar";`
	for body, want := range map[string]string{
		main + `task "b" { command = "b" }`:                       "job.hcl:3,1-9: Two main tasks",
		side + `}`:                                                "No main task",
		main + `task { lifecycle = "init" }`:                      "needs one name",
		main + `task "b" {; command = "b"; lifecycle = "pre"; }`:  `lifecycle must be "init" or "sidecar"`,
		main + side + `};` + side + `}`:                           "needs a name of its own",
		main + side + `port "http" {}; }`:                         `task "b": port is for the whole instance`,
		main + side + `volume "/data" { name = "data" }; }`:       "the main task must have the volume",
		main + side + `imag = "b"; }`:                             `"image"`,
		`task {; command = "a"; resources = { cpus = 1 }; }`:      "cpus has its own setting",
		`task {; command = "a"; revocable = ["gpus"]; }`:          "revocable can have",
		`task {; command = "a"; env_file = "missing.env"; }`:      "read missing.env",
		`task {; command = "a"; env_file = "../elsewhere.env"; }`: "escapes",
		`task {; command = "a"; env_file = ["bad.env"]; }`:        "unterminated",
	} {
		if _, err := jobBeside(t, body, map[string]string{"bad.env": `A="b`}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", body, err, want)
		}
	}
}

func TestEnvFiles(t *testing.T) {
	t.Parallel()
	s, err := jobBeside(t, `task {; command = "a"; env_file = ["a.env", "b.env"]; env = { OWN = "" }; }`, map[string]string{
		"a.env": "\ufeffHOST=db # a comment\r\nexport OWN=file\r\nLATER=1\r\n\r\nKEY=\"two\r\nlines\"\r\nURL=http://${HOST}/\r\nPRICE='$5'",
		"b.env": "\xff\xfeL\x00A\x00T\x00E\x00R\x00=\x002\x00\r\x00\n\x00",
	})
	want := map[string]string{"HOST": "db", "OWN": "", "LATER": "2", "KEY": "two\nlines", "URL": "http://db/", "PRICE": "$5"}
	if err != nil || !reflect.DeepEqual(s.Task.Env, want) {
		t.Errorf("got %q, %v", s.Task.Env, err)
	}
}

func TestDisabledBlocksAreLeftOut(t *testing.T) {
	t.Parallel()
	for enabled, want := range map[string]int{"true": 2, `"a" == "b"`: 1, `"perhaps"`: -1} {
		f, err := Read("job", strings.NewReader(withCommand("\"true\"\nport \"a\" {}\nport \"b\" { enabled = "+enabled+" }")))
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // decoding must not change the file
			got := -1
			if jobs, err := f.Jobs(nil); err == nil {
				got = len(jobs[0].Task.Ports)
			}
			if got != want {
				t.Errorf("enabled = %s: got %d ports, want %d", enabled, got, want)
			}
		}
	}
}
