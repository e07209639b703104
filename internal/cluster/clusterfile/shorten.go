package clusterfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

// LongSuffix is added to the name of the copy that ShortenFiles keeps of a long file.
const LongSuffix = ".before-adopt"

// ShortenFiles replaces the machine's long files with their short forms, which the daemons already run. It leaves out a daemon that
// hasn't kept a revision yet, and a link, whose target something else manages. Call it only when no rollout can go back to revision 0.
func (m *Member) ShortenFiles() (err error) {
	for _, name := range []string{"master.hcl", "jobs.hcl", "agent.hcl"} {
		path := filepath.Join(filepath.Dir(m.OwnFile), name)
		if problem := shortenFile(path); problem != nil && !errors.Is(problem, fs.ErrNotExist) {
			err = errors.Join(err, fmt.Errorf("write the short form of %s: %w", path, problem))
		}
	}
	return err
}

func shortenFile(path string) error {
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	long, err := os.ReadFile(path)
	if err != nil || !isLong(long) {
		return err
	}
	m, err := MemberOf(path)
	if m == nil {
		return err
	}
	state, err := m.State()
	if err != nil || state.Kept.Number == 0 {
		return err
	}
	short, err := m.WithoutUnedited(long)
	if err != nil || isLong(short) { // the file has a syntax error, which its daemon reports
		return err
	}
	if err := recordTraits(filepath.Dir(path)); err != nil {
		return err
	}
	if err := atomicfile.Write(path+LongSuffix, long, info.Mode().Perm()); err != nil {
		return err
	}
	return atomicfile.Write(path, short, info.Mode().Perm())
}

// recordTraits adds the traits to RecordFile, while the long files still tell them.
func recordTraits(folder string) error {
	s, err := readSetup(folder)
	if err != nil {
		return err
	}
	file := filepath.Join(folder, RecordFile)
	var record map[string]any
	if err := jsonfile.Read(file, &record); err != nil || record["traits"] != nil {
		return err
	}
	record["traits"] = s.Traits
	text, _ := json.MarshalIndent(record, "", "  ") // can't fail: the values come from JSON
	return atomicfile.Write(file, append(text, '\n'), 0o644)
}
