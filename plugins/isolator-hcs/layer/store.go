//go:build windows

// Package layer unpacks the layers of Windows images, and puts a container's own writable layer on top of them. It imports only
// hcsshim, go-winio and the SDK.
//
// Lists of layers begin with the highest one, as Windows wants them. Lists of archives begin with the lowest, as in images.
package layer

import (
	"archive/tar"
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/Microsoft/go-winio"
	"github.com/Microsoft/hcsshim"
	"github.com/Microsoft/hcsshim/computestorage"
	"github.com/Microsoft/hcsshim/pkg/ociwclayer"
	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// Store keeps unpacked layers for as long as the agent keeps their archives. Several goroutines and processes can use it at once.
//
// Beside each layer's folder is a record. Whoever has it open may change the layer. It's empty until the layer is complete, and
// then lists the archives of the layer and of those below.
type Store struct {
	// Dir is an absolute path.
	Dir string
}

const recordSuffix = ".json"

// Unpack returns the layers of an image, and unpacks those that are missing. That goes on if ctx ends: a base image can take
// longer than a launch may, and the next launch shouldn't have to start over.
func (s Store) Unpack(ctx context.Context, archives []string) ([]string, error) {
	var layers []string
	for n := range archives {
		sum := sha256.Sum256([]byte(strings.Join(archives[:n+1], "\n")))
		folder := filepath.Join(s.Dir, hex.EncodeToString(sum[:16]))
		record, err := s.awaitRecord(ctx, folder)
		if err != nil {
			return nil, err
		}
		done := make(chan error, 1)
		go func() {
			err := s.complete(context.WithoutCancel(ctx), record, folder, archives[:n+1], layers)
			done <- errors.Join(err, record.Close())
		}()
		select {
		case err = <-done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if err != nil {
			return nil, fmt.Errorf("unpack layer %d of %d: %w", n+1, len(archives), err)
		}
		layers = append([]string{folder}, layers...)
	}
	return layers, nil
}

// awaitRecord opens a layer's record once nobody else has it.
func (s Store) awaitRecord(ctx context.Context, folder string) (*os.File, error) {
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return nil, err
	}
	for pause := (backoff.Backoff{First: 5 * time.Millisecond, Last: time.Second}); ; {
		record, err := openRecord(folder)
		if !errors.Is(err, windows.ERROR_SHARING_VIOLATION) {
			return record, err
		}
		if err := pause.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// openRecord opens or creates a layer's record, and shares it with nobody.
func openRecord(folder string) (*os.File, error) {
	return winio.OpenForBackup(folder+recordSuffix, windows.GENERIC_READ|windows.GENERIC_WRITE, 0, windows.OPEN_ALWAYS)
}

// archivesOf returns what a record lists, which is nothing unless its layer is complete.
func archivesOf(record *os.File) (archives []string) {
	_ = json.NewDecoder(record).Decode(&archives)
	return archives
}

// complete unpacks the last of the archives, unless that was done before.
func (s Store) complete(ctx context.Context, record *os.File, folder string, archives, below []string) error {
	if len(archivesOf(record)) > 0 {
		return nil
	}
	if err := destroy(folder); err != nil { // half of it, from a process that was killed
		return err
	}
	if err := s.extract(ctx, archives[len(archives)-1], folder, below); err != nil {
		return errors.Join(err, destroy(folder))
	}
	text, err := json.Marshal(archives)
	if err == nil {
		_, err = record.WriteAt(text, 0)
	}
	return errors.Join(err, record.Sync())
}

func (s Store) extract(ctx context.Context, archive, folder string, below []string) error {
	// The files in a layer have owners and permissions of their own.
	if err := winio.EnableProcessPrivileges([]string{winio.SeBackupPrivilege, winio.SeRestorePrivilege}); err != nil {
		return fmt.Errorf("%w (run the agent as a service, or as an administrator)", err)
	}
	// hcsshim first writes a copy of the layer to the temporary folder. For a service, Windows reads the second variable.
	if err := errors.Join(os.MkdirAll(s.temporary(), 0o700), os.Setenv("TMP", s.temporary()), os.Setenv("SystemTemp", s.temporary())); err != nil {
		return err
	}
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := checkLinks(io.NewSectionReader(f, 0, math.MaxInt64)); err != nil {
		return err
	}
	_, err = ociwclayer.ImportLayerFromTar(ctx, bufio.NewReaderSize(f, 1<<20), folder, below)
	return err
}

// checkLinks allows links only in the folders for the container's files and its virtual machine's. hcsshim and Windows write files
// such as bcd.bak next to those folders, and would follow a link to any file of the machine. A hard link can be another name for a symbolic one.
func checkLinks(archive io.Reader) error {
	for entries := tar.NewReader(archive); ; {
		h, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		name := filepath.Clean(h.Name) // as hcsshim does
		inside := strings.HasPrefix(name, `Files\`) || strings.HasPrefix(name, `UtilityVM\Files\`)
		if !inside && (h.Typeflag == tar.TypeSymlink || h.Typeflag == tar.TypeLink) {
			return fmt.Errorf("%.200q is a link outside of the container's files", h.Name)
		}
	}
}

func (s Store) temporary() string { return filepath.Join(s.Dir, "tmp") }

// Collect removes incomplete layers, and those whose archives are gone. The agent keeps the archives that containers use.
func (s Store) Collect() error {
	copies, _ := os.ReadDir(s.temporary()) // before the records, so that each copy's layer is among those
	entries, err := os.ReadDir(s.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	busy := false
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), recordSuffix); ok {
			if failure := collect(filepath.Join(s.Dir, name)); errors.Is(failure, errBusy) {
				busy = true
			} else {
				err = errors.Join(err, failure)
			}
		}
	}
	for _, e := range copies {
		if !busy {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.temporary(), e.Name())))
		}
	}
	return err
}

var errBusy = errors.New("the layer is being unpacked")

func collect(folder string) error {
	record, err := openRecord(folder)
	if errors.Is(err, windows.ERROR_SHARING_VIOLATION) {
		return errBusy
	} else if err != nil {
		return err
	}
	if archives := archivesOf(record); len(archives) > 0 && !slices.ContainsFunc(archives, missing) {
		return record.Close()
	}
	if err = record.Truncate(0); err == nil {
		err = destroy(folder)
	}
	if err = errors.Join(err, record.Close()); err == nil {
		_ = os.Remove(record.Name()) // fails if somebody has opened it to unpack the layer again
	}
	return err
}

func missing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// destroy removes a layer, if it exists. Its permissions keep even administrators from simply deleting the files.
func destroy(folder string) error {
	if missing(folder) {
		return nil
	}
	if err := computestorage.DestroyLayer(context.Background(), folder); err != nil {
		return fmt.Errorf("remove layer %s: %w", folder, err)
	}
	return nil
}

// Describe returns layers as the description of a container has them.
func Describe(layers []string) ([]hcsshim.Layer, error) {
	var all []hcsshim.Layer
	for _, folder := range layers {
		id, err := hcsshim.NameToGuid(filepath.Base(folder))
		if err != nil {
			return nil, err
		}
		all = append(all, hcsshim.Layer{ID: id.ToString(), Path: folder})
	}
	return all, nil
}

// UtilityVM returns the folder from which the virtual machine of a container with Hyper-V isolation boots, or nothing if the image
// has none.
func UtilityVM(layers []string) string {
	for _, folder := range layers {
		if vm := filepath.Join(folder, "UtilityVM"); !missing(vm) {
			return vm
		}
	}
	return ""
}
