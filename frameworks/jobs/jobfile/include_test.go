package jobfile

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// including returns a task with the given settings, as the scheduler would receive it. The file "data" holds the given content.
func including(t *testing.T, content, settings string) (job.Task, error) {
	path := filepath.Join(t.TempDir(), "job.hcl")
	os.WriteFile(filepath.Join(filepath.Dir(path), "data"), []byte(content), 0o600)
	os.WriteFile(path, []byte("locals { data = file(\"data\") }\n"+withCommand("\"true\"\n"+settings)), 0o600)
	f, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	jobs, err := f.Jobs(nil)
	if err != nil {
		return job.Task{}, err
	}
	var sent job.Spec
	encoded, _ := json.Marshal(jobs[0])
	json.Unmarshal(encoded, &sent)
	return sent.Task, sent.Normalize()
}

const gzipped, decomposed = "\x1f\x8b\x08\x00\xff\xfe", "cafe\u0301 \"\u212b\"\n"

func TestFilesArriveByteForByte(t *testing.T) {
	t.Parallel()
	for _, content := range []string{"", "text", "a\x00b", "Latin-1: \xe9", gzipped, decomposed, strings.Repeat("\xff", 45<<10)} {
		for _, settings := range []string{`files = { a = file("data") }`, `files = { a = "${local.data}" }`, `file "a" { content = file("data") }`} {
			task, err := including(t, content, settings)
			if files := task.AllFiles(); err != nil || len(files) != 1 || string(files[0].Bytes()) != content {
				t.Errorf("%.20q in %s: got %.40v, %v", content, settings, files, err)
			}
		}
	}
	if task, err := including(t, decomposed, `env = { A = "<${file("data")}>" }`); err != nil || task.Env["A"] != "<"+decomposed+">" {
		t.Errorf("within a text: got %q, %v", task.Env, err)
	}
}

func TestBinaryFileIsNoText(t *testing.T) {
	t.Parallel()
	for _, settings := range []string{
		`env = { A = file("data") }`, `files = { a = "${file("data")}\n" }`, `files = { (local.data) = "" }`,
		"file \"a\" {\ncontent = file(\"data\")\ntemplate = true\n}",
	} {
		if _, err := including(t, gzipped, settings); err == nil || !strings.Contains(err.Error(), "data isn't UTF-8 text") {
			t.Errorf("%s: got %v", settings, err)
		}
	}
}
