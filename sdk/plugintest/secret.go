package plugintest

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	secretv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/secret/v1"
)

func secretChecks() []check {
	const read = "docs/reference/wire.md#secrets"
	return []check{
		{
			name: "unknown secret", read: read, says: "Resolve fails with NOT_FOUND if there is no such secret.",
			run: func(b *bench) {
				_, use := b.probed()
				use()
			},
		},
		{
			name: "hostile references", run: checkReferences, read: read,
			says: "A name or key that leads out of the store fails with NOT_FOUND or INVALID_ARGUMENT.",
		},
		{
			name: "audience", run: checkAudience, read: read,
			says: "If the plugin lists AudienceService, GetAudience returns an audience without white space, or none.",
		},
		concurrently((*bench).probed, read),
	}
}

func resolve(ctx context.Context, conn grpc.ClientConnInterface, name, key string) error {
	_, err := secretv1.NewSecretServiceClient(conn).Resolve(ctx, &secretv1.ResolveRequest{
		Name: name, Key: key, Role: "kit", Principal: "kit", Framework: "kit", Task: "kit", Container: "kit",
	})
	return err
}

func probeSecret(ctx context.Context, conn grpc.ClientConnInterface) error {
	switch err := resolve(ctx, conn, "kit-"+rand.Text(), ""); status.Code(err) {
	case codes.NotFound:
		return nil
	case codes.OK:
		return errors.New("a secret with a random name has a value")
	default:
		return err
	}
}

func checkAudience(b *bench) {
	p := b.ready(b.dataDir())
	if !slices.Contains(p.describe().GetServices(), secretv1.AudienceService_ServiceDesc.ServiceName) {
		return
	}
	ctx, cancel := b.call()
	defer cancel()
	response, err := secretv1.NewAudienceServiceClient(p.conn).GetAudience(ctx, &secretv1.GetAudienceRequest{})
	if err != nil || strings.ContainsFunc(response.GetAudience(), unicode.IsSpace) {
		b.errorf("GetAudience returns %.80q (%v), want an audience without white space", response.GetAudience(), err)
	}
}

func checkReferences(b *bench) {
	p, outside := b.ready(b.dataDir()), filepath.Join(b.dataDir(), "outside")
	if err := os.WriteFile(outside, []byte("x"), 0o600); err != nil {
		b.fatalf("%v", err)
	}
	up := strings.Repeat("../", 32) + outside
	for _, r := range [][2]string{{outside}, {up}, {"kit", up}, {""}, {".."}, {"a\x00b"}, {strings.Repeat("x", 4096)}} {
		ctx, cancel := b.call()
		err := resolve(ctx, p.conn, r[0], r[1])
		cancel()
		if code := status.Code(err); code != codes.NotFound && code != codes.InvalidArgument {
			b.errorf("Resolve with the name %.40q and the key %.40q returns %v, want NOT_FOUND or INVALID_ARGUMENT", r[0], r[1], code)
		}
	}
	p.stillAlive("hostile references")
}
