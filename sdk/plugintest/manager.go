package plugintest

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volumev1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/volume/v1"
)

// managerPlugin is a volume plugin with ManagerService.
type managerPlugin struct {
	*volumePlugin
	manager volumev1.ManagerServiceClient
}

// find returns the volume with the given name, or nil if the plugin doesn't list it.
func (p managerPlugin) find(name string) *volumev1.Info {
	ctx, cancel := p.bench.call()
	defer cancel()
	response, err := p.manager.ListVolumes(ctx, &volumev1.ListVolumesRequest{Instance: p.instance})
	if err != nil {
		p.bench.fatalf("ListVolumes: %v", err)
	}
	all := response.GetVolumes()
	if i := slices.IndexFunc(all, func(v *volumev1.Info) bool { return v.GetVolume() == name }); i >= 0 {
		return all[i]
	}
	return nil
}

func (p managerPlugin) grow(what, name string, size uint64, want codes.Code) {
	ctx, cancel := p.bench.call()
	defer cancel()
	_, err := p.manager.GrowVolume(ctx, &volumev1.GrowVolumeRequest{OperationId: rand.Text(), Instance: p.instance, Volume: name, SizeBytes: size})
	if status.Code(err) != want {
		p.bench.errorf("GrowVolume %s returns %v, want %v", what, err, want)
	}
}

func (p managerPlugin) remove(what, name string, want codes.Code) {
	ctx, cancel := p.bench.call()
	defer cancel()
	_, err := p.manager.DeleteVolume(ctx, &volumev1.DeleteVolumeRequest{OperationId: rand.Text(), Instance: p.instance, Volume: name})
	if status.Code(err) != want {
		p.bench.errorf("DeleteVolume %s returns %v, want %v", what, err, want)
	}
}

func checkManager(b *bench) {
	v, _ := b.volume(b.dataDir(), newInstance())
	if service := volumev1.ManagerService_ServiceDesc.ServiceName; !v.serves(service) {
		b.skip("the plugin doesn't have " + service)
	}
	p, name := managerPlugin{v, volumev1.NewManagerServiceClient(v.conn)}, newVolume()
	p.grow("of an unknown volume", name, 1<<30, codes.NotFound)
	p.remove("with a path as the name", "../kit-escape", codes.InvalidArgument)
	if err := os.WriteFile(filepath.Join(p.mount(name), "kit"), []byte("x"), 0o600); err != nil {
		b.fatalf("write to the volume: %v", err)
	}
	p.remove("of a mounted volume", name, codes.FailedPrecondition)
	listed := p.find(name) != nil
	p.unmount(name)
	info := p.find(name)
	if !listed || info == nil {
		b.fatalf("ListVolumes doesn't return a volume both while it's mounted and afterwards")
	}
	if info.GetSizeBytes() > 0 {
		p.checkGrowth(name, info.GetSizeBytes())
	}
	p.remove("of an unmounted volume", name, codes.OK)
	p.remove("of a deleted volume", name, codes.OK)
	if p.find(name) != nil {
		b.errorf("ListVolumes still returns a deleted volume")
	}
}

// checkGrowth grows an unmounted volume, and checks that its file "kit" survives.
func (p managerPlugin) checkGrowth(name string, size uint64) {
	larger := size + 16<<20
	p.grow("to a larger size", name, larger, codes.OK)
	p.grow("to the same size", name, larger, codes.OK)
	p.grow("to a smaller size", name, size, codes.FailedPrecondition)
	if got := p.find(name).GetSizeBytes(); got < larger {
		p.bench.errorf("ListVolumes returns the size %d after GrowVolume to %d", got, larger)
	}
	if _, err := os.Stat(filepath.Join(p.mount(name), "kit")); err != nil {
		p.bench.errorf("a file is missing from the volume after GrowVolume: %v", err)
	}
	p.unmount(name)
}
