package endpoint

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestManyParams(t *testing.T) {
	t.Parallel()
	for n, valid := range map[int]bool{50: true, 51: false} {
		list := strings.Repeat("a&", n)
		if _, err := Params(httptest.NewRequest(http.MethodPost, "/?"+list, strings.NewReader(list))); (err == nil) != valid {
			t.Errorf("%d parameters: %v", 2*n, err)
		}
	}
}

func TestLongForms(t *testing.T) {
	t.Parallel()
	for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodPatch} {
		body := strings.NewReader("a=" + strings.Repeat("x", 1<<20))
		r := httptest.NewRequest(method, "/state", body)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		_, err := Params(r)
		if read := int(body.Size()) - body.Len(); err == nil || read > 2*shortForm {
			t.Errorf("%s: read %d bytes, and got the error %v", method, read, err)
		}
	}
}

func TestErrorsAreShort(t *testing.T) {
	t.Parallel()
	if n := len(BadRequest("No such file: %s", strings.Repeat("x", 1<<20)).Text); n > 2*maxText {
		t.Errorf("the text has %d bytes", n)
	}
}
