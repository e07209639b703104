package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// image writes what `docker load` reads. It has no base image, because the programs are static.
func (r *release) image(w io.Writer) error {
	tag, err := name.NewTag("mezzo:" + strings.ReplaceAll(r.version, "+", "_"))
	if err != nil {
		return err
	}
	var archive bytes.Buffer
	if err := r.rootFilesystem(tar.NewWriter(&archive)); err != nil {
		return fmt.Errorf("pack files: %w", err)
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive.Bytes())), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithCompressedCaching)
	if err != nil {
		return err
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: r.arch, Created: v1.Time{Time: r.time}, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			Entrypoint: []string{"/usr/bin/mezzo"},
			Cmd:        []string{"master", "/etc/mezzo/master.hcl"},
			Env:        []string{"PATH=/usr/bin"},
			Volumes:    map[string]struct{}{"/var/lib/mezzo": {}},
			Labels: map[string]string{
				"org.opencontainers.image.description": description,
				"org.opencontainers.image.licenses":    license,
				"org.opencontainers.image.source":      homepage,
				"org.opencontainers.image.version":     r.version,
			},
		},
	})
	if err != nil {
		return err
	}
	if image, err = mutate.AppendLayers(image, layer); err != nil {
		return err
	}
	return tarball.Write(tag, image, w)
}

func (r *release) rootFilesystem(w *tar.Writer) error {
	isStatic := func(f file) bool { return f.path != programs+"/isolator-gpu" && f.path != programs+"/libmesos.so" }
	return errors.Join(
		r.addFiles(w, isStatic),
		r.add(w, tar.Header{Name: "tmp", Typeflag: tar.TypeDir, Mode: 0o1777}, nil),
		r.add(w, tar.Header{Name: "etc/passwd", Mode: 0o644}, []byte("root:x:0:0::/:\nnobody:x:65534:65534::/:\n")),
		r.add(w, tar.Header{Name: "etc/group", Mode: 0o644}, []byte("root:x:0:\nnogroup:x:65534:\n")),
		w.Close(),
	)
}
