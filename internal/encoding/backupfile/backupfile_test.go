package backupfile_test

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/encoding/backupfile"
)

func sample(t *testing.T) []byte {
	t.Helper()
	var file bytes.Buffer
	w := backupfile.NewWriter(&file)
	err := errors.Join(
		w.Add(backupfile.InMemory(backupfile.Jobs, []byte("jobs"))),
		w.Add(backupfile.InMemory(backupfile.Uploads+"lab/a/sha256:1", []byte("upload"))),
		w.Close(),
	)
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// read returns all parts of an archive, joined into one string.
func read(file []byte) (text string, _ error) {
	err := backupfile.Each(bytes.NewReader(file), func(p backupfile.Part) error {
		team, digest, _ := p.Upload()
		data, err := io.ReadAll(p.Content)
		text += p.Name + "," + team + "," + digest + "," + string(data) + ";"
		return err
	})
	return text, err
}

// A file that is cut off or changed anywhere is either refused, or still has the same parts.
func TestNoticesDamage(t *testing.T) {
	t.Parallel()
	const want = "jobs.json,,,jobs;uploads/lab/a/sha256:1,lab/a,sha256:1,upload;"
	file := sample(t)
	if got, err := read(file); got != want || err != nil {
		t.Fatalf("the whole file has %q, %v; want %q", got, err, want)
	}
	for at := range file {
		if _, err := read(file[:at]); !errors.Is(err, backupfile.ErrDamaged) {
			t.Errorf("the first %d bytes: %v, want %v", at, err, backupfile.ErrDamaged)
		}
		changed := bytes.Clone(file)
		changed[at] ^= 1
		if got, err := read(changed); err == nil && got != want {
			t.Errorf("after a change of byte %d, the file has %q", at, got)
		}
	}
}
