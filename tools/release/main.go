// Command release turns a folder that `make install` has filled into a deb, an rpm, an archive, a container image and a software bill of
// materials, and another one into a zip for Windows. The same input always gives the same bytes. Run it with `make packages`.
//
// It is a module of its own, so that Mezzo doesn't depend on the packaging libraries.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"
)

const (
	description = "Cluster manager that speaks the API of Apache Mesos"
	homepage    = "https://github.com/mezzo-cluster/mezzo"
	license     = "Apache-2.0"
	programs    = "/usr/lib/mezzo"
)

// release is what all artifacts are made from.
type release struct {
	version string
	arch    string    // of the programs for Linux, as in GOARCH
	time    time.Time // replaces every timestamp
	scripts string    // the folder with the package scripts
	windows string    // the folder with the files for Windows
	files   []file    // sorted, so a folder comes before its contents
}

// file is an installed file, folder or symbolic link.
type file struct {
	path   string // on the target machine
	source string // on this machine; for a link, its target
	mode   fs.FileMode
}

func main() {
	root := flag.String("root", "", "the DESTDIR of make install PREFIX=/usr")
	windows := flag.String("windows", "", "the folder with the files for Windows, if there is one")
	arch := flag.String("arch", runtime.GOARCH, "the architecture of the programs in the root")
	out := flag.String("out", "", "the folder for the artifacts")
	scripts := flag.String("scripts", "", "the folder with the package scripts")
	version := flag.String("version", "", "the version, such as 1.2.0")
	epoch := flag.Int64("time", 0, "the release's time, in seconds since 1970")
	flag.Parse()
	r := &release{version: *version, arch: *arch, time: time.Unix(*epoch, 0).UTC(), scripts: *scripts, windows: *windows}
	err := r.read(*root)
	if err == nil {
		err = r.write(*out)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func (r *release) read(root string) error {
	return fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		f := file{path: "/" + name, source: filepath.Join(root, name), mode: info.Mode()}
		if f.mode.Type() == fs.ModeSymlink {
			f.source, err = os.Readlink(f.source)
		}
		r.files = append(r.files, f)
		return err
	})
}

func (r *release) write(out string) error {
	artifacts := map[string]func(io.Writer) error{
		r.arch + ".deb": r.deb, r.arch + ".rpm": r.rpm, r.arch + ".image.tar": r.image, r.arch + ".cdx.json": r.billOfMaterials,
		r.arch + ".tar.gz": r.archive,
	}
	if r.windows != "" {
		artifacts["windows_amd64.zip"] = r.zip
	}
	for _, ending := range slices.Sorted(maps.Keys(artifacts)) {
		name := fmt.Sprintf("mezzo_%s_%s", r.version, ending)
		fmt.Println("Writing", name)
		f, err := os.Create(filepath.Join(out, name))
		if err != nil {
			return err
		}
		if err := errors.Join(artifacts[ending](f), f.Close()); err != nil {
			return errors.Join(fmt.Errorf("write %s: %w", name, err), os.Remove(f.Name()))
		}
	}
	return nil
}
