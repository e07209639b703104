package plugintest

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/authenticatorconv"
	authenticatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authenticator/v1"
)

func authenticatorChecks() []check {
	const read = "docs/reference/wire.md#authenticators"
	return []check{
		{
			name: "wrong credentials", run: checkCredentials, read: read,
			says: "Wrong or malformed credentials get a result without a principal, and no error. The plugin doesn't print credentials.",
		},
		{
			name: "scheme", run: checkScheme, read: read,
			says: "The scheme's name and its optional header consist of letters, digits and dashes.",
		},
		concurrently((*bench).probed, read),
	}
}

// guess returns an error unless the plugin turns made-up credentials down.
func guess(ctx context.Context, conn grpc.ClientConnInterface, credentials string) error {
	request := &authenticatorv1.AuthenticateRequest{Credentials: credentials, Address: "192.0.2.1"}
	response, err := authenticatorv1.NewAuthenticatorServiceClient(conn).Authenticate(ctx, request)
	if err != nil {
		return err
	}
	result := authenticatorconv.ResultFromProto(response.GetResult())
	if result.Principal != "" {
		return fmt.Errorf("made-up credentials are accepted as %q", result.Principal)
	}
	return result.Validate()
}

func probeAuthenticator(ctx context.Context, conn grpc.ClientConnInterface) error {
	return guess(ctx, conn, rand.Text())
}

func checkCredentials(b *bench) {
	p, last := b.ready(b.dataDir()), rand.Text()
	// Og== is an empty user and password, and the next is an unsigned JWT for the subject root.
	for _, credentials := range []string{"", "*", "Og==", "eyJhbGciOiJub25lIn0.eyJzdWIiOiJyb290In0.", "' OR ''='", strings.Repeat("A", 16<<10), last} {
		ctx, cancel := b.call()
		err := guess(ctx, p.conn, credentials)
		cancel()
		if err != nil {
			b.fatalf("Authenticate with %.40q: %v", credentials, err)
		}
	}
	p.shutdown()
	if strings.Contains(p.output.text(), last) {
		b.errorf("the plugin printed the credentials of a request")
	}
}

func checkScheme(b *bench) {
	p := b.ready(b.dataDir())
	ctx, cancel := b.call()
	defer cancel()
	response, err := authenticatorv1.NewAuthenticatorServiceClient(p.conn).Scheme(ctx, &authenticatorv1.SchemeRequest{})
	if err = cmp.Or(err, authenticatorconv.SchemeFromProto(response.GetScheme()).Validate()); err != nil {
		b.errorf("Scheme: %v", err)
	}
}
