package pack

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"maps"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/syncproto"
)

// askGit collects Git's facts about the files. They don't depend on the history, so all clones of a commit give the same archive.
func (l *listing) askGit(ctx context.Context) {
	l.entries = slices.DeleteFunc(l.entries, func(e entry) bool { return e.Name == syncproto.GitFile })
	if repositoryOf(l.root) == "" {
		return
	}
	committed, _ := l.git(ctx, "ls-tree", "-r", "--name-only", "HEAD") // this fails before the first commit
	tracked, trackedErr := l.git(ctx, "ls-files")
	ignored, err := l.git(ctx, "ls-files", "--others", "--ignored", "--exclude-standard")
	if err := cmp.Or(trackedErr, err); err != nil {
		l.warnings = append(l.warnings, "no file counts as ignored or deleted, because git has failed: "+err.Error())
		return
	}
	l.facts = []byte{}
	for _, e := range l.entries {
		name := strings.TrimSuffix(e.Name, "/")
		delete(tracked, name)
		// Git lists a nested repository as a folder, and its own folder not at all.
		if ignored[path.Dir(name)+"/"] || path.Base(name) == ".git" {
			ignored[e.Name] = true
		}
		if committed[e.Name] {
			l.facts = append(l.facts, syncproto.Committed+name+"\x00"...)
		} else if ignored[e.Name] {
			l.facts = append(l.facts, syncproto.Ignored+name+"\x00"...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(tracked)) {
		l.facts = append(l.facts, syncproto.Missing+name+"\x00"...)
	}
}

// git runs a command that lists files, and returns those of the source.
func (l *listing) git(ctx context.Context, command string, args ...string) (map[string]bool, error) {
	folder, source := l.root, "."
	if l.file != "" {
		folder, source = filepath.Split(l.root)
	}
	args = slices.Concat([]string{"-C", folder, "--literal-pathspecs", command, "-z"}, args, []string{"--", source})
	out, err := exec.CommandContext(ctx, "git", args...).Output()
	if failure, ok := errors.AsType[*exec.ExitError](err); ok {
		err = errors.New(strings.TrimSpace(string(failure.Stderr)))
	}
	names := map[string]bool{}
	for name := range strings.FieldsFuncSeq(string(out), func(r rune) bool { return r == 0 }) {
		names[name] = true
	}
	return names, err
}

func (l *listing) writeFacts(archive *tar.Writer) error {
	if l.facts == nil {
		return nil
	}
	err := archive.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: syncproto.GitFile, Size: int64(len(l.facts)), Mode: plainMode})
	_, writeErr := archive.Write(l.facts)
	return cmp.Or(err, writeErr)
}
