package main

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

// billOfMaterials writes a CycloneDX document. It lists the modules that are really linked into each program.
func (r *release) billOfMaterials(w io.Writer) error {
	var components []cdx.Component
	var dependencies []cdx.Dependency
	libraries := map[string]cdx.Component{}
	for _, f := range r.files {
		if !f.mode.IsRegular() || path.Dir(f.path) != programs && path.Dir(f.path) != "/usr/bin" {
			continue
		}
		data, err := os.ReadFile(f.source)
		if err != nil {
			return err
		}
		build, err := buildinfo.Read(bytes.NewReader(data))
		if err != nil {
			return fmt.Errorf("read %s: %w", f.source, err)
		}
		var uses []string
		for _, m := range append(build.Deps, &debug.Module{Path: "stdlib", Version: strings.TrimPrefix(build.GoVersion, "go")}) {
			if strings.HasPrefix(m.Path, build.Main.Path+"/") { // our own SDK
				continue
			}
			id := "pkg:golang/" + m.Path + "@" + url.QueryEscape(m.Version)
			libraries[id] = cdx.Component{BOMRef: id, Type: cdx.ComponentTypeLibrary, Name: m.Path, Version: m.Version, PackageURL: id}
			uses = append(uses, id)
		}
		components = append(components, cdx.Component{
			BOMRef: f.path, Type: cdx.ComponentTypeApplication, Name: path.Base(f.path), Version: r.version,
			Hashes: &[]cdx.Hash{{Algorithm: cdx.HashAlgoSHA256, Value: fmt.Sprintf("%x", sha256.Sum256(data))}},
		})
		dependencies = append(dependencies, cdx.Dependency{Ref: f.path, Dependencies: &uses})
	}
	for _, id := range slices.Sorted(maps.Keys(libraries)) {
		components = append(components, libraries[id])
	}
	bill := cdx.NewBOM()
	bill.Components, bill.Dependencies = &components, &dependencies
	bill.Metadata = &cdx.Metadata{
		Timestamp: r.time.Format(time.RFC3339),
		Component: &cdx.Component{Type: cdx.ComponentTypeApplication, Name: "mezzo", Version: r.version, Licenses: &cdx.Licenses{{Expression: license}}},
	}
	return cdx.NewBOMEncoder(w, cdx.BOMFileFormatJSON).SetPretty(true).Encode(bill)
}
