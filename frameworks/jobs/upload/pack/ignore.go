package pack

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/git-pkgs/gitignore"

	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// ownIgnoreFile works like .gitignore, but only for uploads. It can exclude files that Git tracks, or include files that Git ignores.
const ownIgnoreFile = ".mezzoignore"

type ignorer struct {
	all      bool
	patterns *gitignore.Matcher
	// prefix is the source folder's path within its repository. It's only set if the ignore files of parent folders apply.
	prefix string
}

// newIgnorer reads the ignore files in root's parent folders, from the top of the repository down, as Git does. It doesn't
// apply them if they exclude root itself, as with build output, because the user clearly wants to upload that folder.
func newIgnorer(root string, all bool) (*ignorer, error) {
	alone := &ignorer{all: all, patterns: gitignore.New("")}
	top := repositoryOf(root)
	if top == "" || top == root {
		return alone, nil
	}
	below, err := filepath.Rel(top, root)
	if err != nil {
		return nil, err
	}
	i, folder := &ignorer{all: all, patterns: gitignore.New("")}, ""
	for name := range strings.SplitSeq(filepath.ToSlash(below), "/") {
		if err := i.enter(filepath.Join(top, filepath.FromSlash(folder)), folder); err != nil {
			return nil, err
		}
		folder = path.Join(folder, name)
	}
	if i.patterns.MatchPath(folder, true) {
		return alone, nil
	}
	i.prefix = folder
	return i, nil
}

func repositoryOf(folder string) string {
	for ; ; folder = filepath.Dir(folder) {
		if _, err := os.Lstat(filepath.Join(folder, ".git")); err == nil {
			return folder
		}
		if folder == filepath.Dir(folder) {
			return ""
		}
	}
}

// enter reads the ignore files in a folder. It takes the folder's path on this machine, and its path in the archive.
func (i *ignorer) enter(local, name string) error {
	files := []string{".gitignore", ownIgnoreFile}
	if i.all {
		files = files[1:]
	}
	for _, file := range files {
		text, err := textfile.Read(filepath.Join(local, file))
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // skipping an unreadable ignore file could upload secrets
			return fmt.Errorf("find out which files to leave out: %w", err)
		}
		text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
		i.patterns.AddPatterns(text, path.Join(i.prefix, name))
	}
	return nil
}

func (i *ignorer) has(name string, isFolder bool) bool {
	return !i.all && path.Base(name) == ".git" || i.patterns.MatchPath(path.Join(i.prefix, name), isFolder)
}
