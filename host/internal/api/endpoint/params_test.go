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

// A client can keep a refused request in memory, by not sending its body or not reading the answer.
func TestRefusedParamsAreNotKept(t *testing.T) {
	t.Parallel()
	many := strings.Repeat("a&", maxParams) + "a"
	for _, r := range []*http.Request{
		httptest.NewRequest(http.MethodPost, "/state?"+many, strings.NewReader(strings.Repeat("x", 2*shortForm))),
		httptest.NewRequest(http.MethodPost, "/state", strings.NewReader(many)),
	} {
		w := httptest.NewRecorder()
		Guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, err := Params(r)
			Fail(w, err)
		}), DefaultLimits(), false).ServeHTTP(w, r)
		if kept := len(r.Form["a"]) + len(r.PostForm["a"]); w.Code != http.StatusBadRequest || kept > 0 {
			t.Errorf("%.10s: got status %d, and %d parameters are kept", r.URL, w.Code, kept)
		}
	}
}
