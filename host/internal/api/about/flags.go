package about

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"time"
	"unicode"
)

// userinfo matches the credentials in a URL. The name is hidden, too, because it can be a token.
var userinfo = regexp.MustCompile(`://[^/\s]*@`)

// Flags returns settings for /flags, with names in snake_case and values as text. It adds the fields of nested structs
// (such as TLS) with a prefix.
func Flags(settings any) map[string]string {
	out := map[string]string{}
	addFlags(out, "", reflect.ValueOf(settings))
	return out
}

func addFlags(out map[string]string, prefix string, v reflect.Value) {
	if v.Kind() == reflect.Pointer {
		if v.IsNil() {
			return
		}
		v = v.Elem()
	}
	for i := range v.NumField() {
		if !v.Type().Field(i).IsExported() {
			continue // positions in the configuration file
		}
		name, field := prefix+snake(v.Type().Field(i).Name), v.Field(i)
		switch value := field.Interface().(type) {
		case time.Duration:
			out[name] = value.String()
		case map[string]string:
			// Variables can contain secrets.
			out[name] = fmt.Sprintf("%d variables", len(value))
		default:
			if k := field.Kind(); k == reflect.Pointer || k == reflect.Struct {
				addFlags(out, name+"_", field)
				continue
			}
			out[name] = userinfo.ReplaceAllString(fmt.Sprint(value), "://(hidden)@")
		}
	}
}

// snake turns MaxAgentPingTimeouts into max_agent_ping_timeouts, and TLS into tls.
func snake(name string) string {
	var b strings.Builder
	runes := []rune(name)
	for i, r := range runes {
		if i > 0 && unicode.IsUpper(r) && (unicode.IsLower(runes[i-1]) || i+1 < len(runes) && unicode.IsLower(runes[i+1])) {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}
