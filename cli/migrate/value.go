package migrate

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// converter turns the value of a flag into a value for setIn.
type converter func(string) (any, error)

func text(s string) (any, error) { return s, nil }

func list(separator string) converter {
	return func(s string) (any, error) { return split(s, separator), nil }
}

func choice(values map[string]any, expected string) converter {
	return func(s string) (any, error) {
		if v, ok := values[s]; ok {
			return v, nil
		}
		return nil, fmt.Errorf("%q isn't %s", s, expected)
	}
}

var boolean = choice(map[string]any{"true": true, "1": true, "false": false, "0": false}, "true or false")

func number(s string) (any, error) {
	n, err := strconv.ParseUint(s, 10, 31)
	if err != nil {
		return nil, fmt.Errorf("%q isn't a whole number", s)
	}
	return n, nil
}

func fraction(s string) (any, error) {
	if f, err := strconv.ParseFloat(s, 64); err == nil && f >= 0 && f <= 1 {
		return f, nil
	}
	return nil, fmt.Errorf("%q isn't a number from 0 to 1", s)
}

func weights(s string) (any, error) {
	all := map[string]float64{}
	for _, pair := range split(s, ",") {
		role, value, _ := strings.Cut(pair, "=")
		weight, err := strconv.ParseFloat(value, 64)
		if err != nil || !(weight >= 1e-9 && weight <= 1e9) { // the master's range
			return nil, fmt.Errorf("%q isn't a role with a positive weight, such as eng=2", pair)
		}
		all[role] = weight
	}
	return all, nil
}

// percent drops the digits after the point.
func percent(s string) (any, error) {
	whole, _, _ := strings.Cut(strings.TrimSuffix(s, "%"), ".")
	return number(whole)
}

// duration keeps Mesos's units, which the configuration accepts.
func duration(s string) (any, error) {
	if ok, _ := regexp.MatchString(`^[0-9]*\.?[0-9]+(ns|us|ms|secs|mins|hrs|days|weeks)$`, s); !ok {
		return nil, fmt.Errorf("%q isn't a duration such as 15secs, 10mins, 2hrs or 1weeks", s)
	}
	return s, nil
}

func durationOrZero(s string) (any, error) {
	if s == "0" {
		return s, nil
	}
	return duration(s)
}

// length returns the seconds in a duration, or 0 if it's invalid.
func length(s string) float64 {
	unit := strings.TrimLeft(s, "0123456789.")
	n, _ := strconv.ParseFloat(strings.TrimSuffix(s, unit), 64)
	return n * map[string]float64{"ns": 1e-9, "us": 1e-6, "ms": 1e-3, "secs": 1, "mins": 60, "hrs": 3600, "days": 86400, "weeks": 604800}[unit]
}

func rate(s string) (any, error) {
	events, per, _ := strings.Cut(s, "/")
	n, _ := strconv.Atoi(events)
	if _, err := duration(per); err != nil || n <= 0 {
		return nil, fmt.Errorf("%q isn't a rate such as 1/10mins", s)
	}
	return s, nil
}

// size renames the units: Mesos's are powers of 1024.
func size(s string) (any, error) {
	parts := regexp.MustCompile(`^([0-9]+)([KMGT]?)B$`).FindStringSubmatch(strings.ToUpper(s))
	switch {
	case parts == nil:
		return nil, fmt.Errorf("%q isn't a size such as 512MB", s)
	case parts[2] == "", parts[1] == "0":
		return strconv.ParseInt(parts[1], 10, 64)
	}
	return parts[1] + parts[2] + "iB", nil
}

// span parses a range such as [5000-10000].
func span(s string) (first, last int, err error) {
	if _, err := fmt.Sscanf(s, "[%d-%d]", &first, &last); err != nil {
		return 0, 0, fmt.Errorf("%q isn't one range such as [5000-10000]", s)
	}
	return first, last, nil
}

func firstOfSpan(s string) (any, error) {
	first, _, err := span(s)
	return first, err
}

// decode parses JSON. Its errors don't quote it.
func decode(s string, into any) error {
	err := json.Unmarshal([]byte(s), into)
	if e, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("invalid JSON in line %d", 1+strings.Count(s[:e.Offset], "\n"))
	}
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("a JSON value has the wrong type: %s", cmp.Or(e.Field, "the document"))
	}
	return err
}

// numeral is a number in JSON. Mesos also takes it in quotes.
type numeral[T int | float64] float64

// UnmarshalJSON implements json.Unmarshaler.
func (n *numeral[T]) UnmarshalJSON(data []byte) error {
	var value T
	err := json.Unmarshal(bytes.Trim(data, `"`), &value)
	if _, ok := errors.AsType[*json.SyntaxError](err); ok {
		return errors.New("a string in it isn't a number")
	}
	*n = numeral[T](value)
	return err
}

func document(s string) (any, error) { return s, decode(s, &struct{}{}) }

func variables(s string) (any, error) {
	all := map[string]string{}
	err := decode(s, &all)
	return all, err
}

func capabilities(s string) (any, error) {
	var info struct{ Capabilities []string }
	err := decode(s, &info)
	return info.Capabilities, err
}

func disabledEndpoints(s string) (any, error) {
	var rules struct {
		Disabled struct{ Paths []string } `json:"disabled_endpoints"`
	}
	err := decode(s, &rules)
	return rules.Disabled.Paths, err
}
