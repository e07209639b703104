package leader

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestLoginReadsFilesFromWindows(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range []encoding.Encoding{unicode.UTF8, unicode.UTF8BOM, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)} {
		save := func(text []byte) string {
			path := filepath.Join(t.TempDir(), "file")
			content, _ := e.NewEncoder().Bytes(text)
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			return path
		}
		cert := save(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
		login := Login{
			SecretFile: save([]byte("sésame\r\n")), TokenFile: save([]byte("token\r\n")),
			CAFile: cert, CertFile: cert, KeyFile: save(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
		}
		c, err := login.Config()
		if err != nil {
			t.Fatalf("%v: %v", e, err)
		}
		if c.Secret != "sésame" || c.Token() != "token" || len(c.TLS.Certificates) != 1 {
			t.Errorf("%v: got the secret %q, the token %q and %d certificates", e, c.Secret, c.Token(), len(c.TLS.Certificates))
		}
		if _, err := server.Certificate().Verify(x509.VerifyOptions{Roots: c.TLS.RootCAs}); err != nil {
			t.Errorf("%v: %v", e, err)
		}
	}
}
