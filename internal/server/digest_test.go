package server

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestDamagedBodyIsNoticed(t *testing.T) {
	t.Parallel()
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := DigestWriter{Response: w, ContentType: "text/plain"}
		_, _ = io.WriteString(&body, "rows")
		_, _ = io.WriteString(w, r.URL.RawQuery) // the hash lacks this
		body.Finish()
	}))
	defer site.Close()
	for _, damage := range []string{"", "x"} {
		response, err := site.Client().Get(site.URL + "?" + damage)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(VerifiedBody(response))
		if response.Body.Close(); string(got) != "rows"+damage || (err == nil) != (damage == "") {
			t.Errorf("with the damage %q: got %q, %v", damage, got, err)
		}
	}
}
