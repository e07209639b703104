package plugintest

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volumev1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/volume/v1"
)

// copyPlugin is a volume plugin with CopyService.
type copyPlugin struct {
	managerPlugin
	copier volumev1.CopyServiceClient
}

func (p copyPlugin) expect(what string, err error, want codes.Code) {
	if status.Code(err) != want {
		p.bench.fatalf("%s returns %v, want %v", what, err, want)
	}
}

func (p copyPlugin) mountExisting(name, id string) error {
	ctx, cancel := p.bench.call()
	defer cancel()
	defer p.unmount(name)
	_, err := p.client.Mount(ctx, &volumev1.MountRequest{OperationId: rand.Text(), Instance: p.instance, Volume: name, Name: name, MustExist: true, Id: id})
	return err
}

func (p copyPlugin) snapshot(name, to string) error {
	ctx, cancel := p.bench.call()
	defer cancel()
	stream, err := p.copier.SnapshotVolume(ctx, &volumev1.SnapshotVolumeRequest{Instance: p.instance, Volume: name, To: to})
	if err == nil {
		_, err = stream.Recv()
	}
	return err
}

func (p copyPlugin) rename(name, id, to string) error {
	ctx, cancel := p.bench.call()
	defer cancel()
	_, err := p.copier.RenameVolume(ctx, &volumev1.RenameVolumeRequest{OperationId: rand.Text(), Instance: p.instance, Volume: name, Id: id, To: to})
	return err
}

func (p copyPlugin) export(name string) (archive []byte) {
	ctx, cancel := p.bench.call()
	defer cancel()
	stream, err := p.copier.ExportVolume(ctx, &volumev1.ExportVolumeRequest{Instance: p.instance, Volume: name})
	for err == nil {
		var part *volumev1.ExportVolumeResponse
		part, err = stream.Recv()
		archive = append(archive, part.GetData()...)
	}
	if !errors.Is(err, io.EOF) {
		p.bench.fatalf("ExportVolume: %v", err)
	}
	return archive
}

// importAs imports an archive as a new volume, and returns the hash that the plugin reports.
func (p copyPlugin) importAs(name string, archive []byte) (string, error) {
	ctx, cancel := p.bench.call()
	defer cancel()
	stream, err := p.copier.ImportVolume(ctx)
	if err != nil {
		return "", err
	}
	// If sending fails, CloseAndRecv says why.
	_ = stream.Send(&volumev1.ImportVolumeRequest{Target: &volumev1.Target{Instance: p.instance, Volume: name}})
	_ = stream.Send(&volumev1.ImportVolumeRequest{Data: archive})
	response, err := stream.CloseAndRecv()
	return response.GetImported().GetSha256(), err
}

func checkCopier(b *bench) {
	v, _ := b.volume(b.dataDir(), newInstance())
	if service := volumev1.CopyService_ServiceDesc.ServiceName; !v.serves(service) {
		b.skip("the plugin doesn't have " + service)
	}
	p := copyPlugin{managerPlugin{v, volumev1.NewManagerServiceClient(v.conn)}, volumev1.NewCopyServiceClient(v.conn)}
	name, copied, renamed := newVolume(), newVolume(), newVolume()
	p.expect("Mount of a missing volume that must exist", p.mountExisting(name, ""), codes.NotFound)
	if err := os.WriteFile(filepath.Join(p.mount(name), "kit"), []byte("x"), 0o600); err != nil {
		b.fatalf("write to the volume: %v", err)
	}
	p.expect("RenameVolume of a mounted volume", p.rename(name, "", renamed), codes.FailedPrecondition)
	p.unmount(name)
	p.expect("SnapshotVolume to a path", p.snapshot(name, "../kit-escape"), codes.InvalidArgument)
	p.expect("SnapshotVolume", p.snapshot(name, copied), codes.OK)
	p.expect("SnapshotVolume to a name that is taken", p.snapshot(name, copied), codes.FailedPrecondition)
	id := p.find(copied).GetId()
	if id == "" || id == p.find(name).GetId() {
		b.fatalf("a snapshot has the ID %q, which isn't its own", id)
	}
	p.expect("Mount with another volume's ID", p.mountExisting(name, id), codes.FailedPrecondition)
	p.expect("RenameVolume", p.rename(copied, id, renamed), codes.OK)
	p.expect("RenameVolume, repeated,", p.rename(copied, id, renamed), codes.OK)
	p.expect("Mount of a renamed volume with its ID", p.mountExisting(renamed, id), codes.OK)
	archive := p.export(name)
	if !slices.Equal(archive, p.export(renamed)) {
		b.errorf("the exports of a volume and its snapshot differ")
	}
	p.checkImport(archive)
	p.checkDigest(name, renamed)
	p.checkRepack(name, archive)
	p.remove("of an exported volume", name, codes.OK)
	p.remove("of a snapshot", renamed, codes.OK)
}

func (p copyPlugin) checkImport(archive []byte) {
	name := newVolume()
	if _, err := p.importAs(name, archive[:len(archive)/2]); err == nil || p.find(name) != nil {
		p.bench.fatalf("ImportVolume makes a volume from half an archive")
	}
	hash, err := p.importAs(name, archive)
	p.expect("ImportVolume", err, codes.OK)
	if want := fmt.Sprintf("%x", sha256.Sum256(archive)); hash != want {
		p.bench.errorf("ImportVolume of an export returns the hash %q, want %q", hash, want)
	}
	p.remove("of an imported volume", name, codes.OK)
}

func (p copyPlugin) digest(name string) (string, error) {
	ctx, cancel := p.bench.call()
	defer cancel()
	stream, err := volumev1.NewDigestServiceClient(p.conn).DigestVolume(ctx, &volumev1.DigestVolumeRequest{Instance: p.instance, Volume: name})
	if err != nil {
		return "", err
	}
	response, err := stream.Recv()
	return response.GetDigest(), err
}

// checkDigest checks the optional DigestVolume, given two volumes with equal files. It changes the second.
func (p copyPlugin) checkDigest(name, copied string) {
	original, err := p.digest(name)
	if status.Code(err) == codes.Unimplemented {
		return
	}
	p.expect("DigestVolume", err, codes.OK)
	if same, err := p.digest(copied); err != nil || same != original {
		p.bench.errorf("DigestVolume of a snapshot returns %q and the error %v, want %q", same, err, original)
	}
	if err := os.Chmod(filepath.Join(p.mount(copied), "kit"), 0o400); err != nil {
		p.bench.fatalf("change a file's mode: %v", err)
	}
	p.unmount(copied)
	if changed, err := p.digest(copied); err != nil || changed == original {
		p.bench.errorf("after a file's mode has changed, DigestVolume returns %q and the error %v, want another digest", changed, err)
	}
}

// checkRepack checks the optional RepackVolume, given a volume's export.
func (p copyPlugin) checkRepack(name string, archive []byte) {
	ctx, cancel := p.bench.call()
	defer cancel()
	var response *volumev1.RepackVolumeResponse
	request := &volumev1.RepackVolumeRequest{Target: &volumev1.Target{Instance: p.instance, Volume: name}}
	stream, err := volumev1.NewRepackServiceClient(p.conn).RepackVolume(ctx, request)
	if err == nil {
		response, err = stream.Recv()
	}
	if status.Code(err) == codes.Unimplemented {
		return
	}
	p.expect("RepackVolume", err, codes.OK)
	if id := p.find(name).GetId(); id != response.GetId() {
		p.bench.errorf("RepackVolume returns the ID %q, but the volume has %q", response.GetId(), id)
	}
	if !slices.Equal(archive, p.export(name)) {
		p.bench.errorf("RepackVolume has changed the volume's files")
	}
}
