// Package policytools calls an authorizer's optional tools for policy authors. Only commands import it, so it's no part of the daemons.
package policytools

import (
	"context"
	"log/slog"
	"math"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/authorizerconv"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
)

// Limits on the answers of an authorizer's tools.
const (
	maxResults = 100_000 // tests, findings, files, trace lines or line ranges
	maxText    = 64 << 10
	maxName    = 4 << 10
)

// toolsTimeout limits each call. People wait for these calls and can interrupt them, so it's longer than the timeout of
// calls that the cluster waits for.
const toolsTimeout = 10 * time.Minute

// Tools calls a plugin's PolicyTools. It is safe for concurrent use.
type Tools struct {
	plugin *plugin.Plugin
	client authorizerv1.PolicyToolsServiceClient
}

var _ contract.PolicyTools = (*Tools)(nil)

// WithTools starts an authorizer just for its tools, calls f with them, and stops it. The authorizer's own policies may
// be missing. If it has no tools, WithTools returns an error that names the plugin. It gets its part of the shared documents.
func WithTools(ctx context.Context, s plugin.Spec, f func(*Tools) error, shared ...document.Document) error {
	documents, _ := replica.Open("") // without a folder, neither this nor Apply can fail
	_ = documents.Apply(document.Update{Put: shared})
	s.ToolsOnly, s.Timeout = true, toolsTimeout
	return plugin.With(ctx, plugin.Options{Logger: slog.New(slog.DiscardHandler), Documents: documents}, s, func(p *plugin.Plugin) error {
		return f(&Tools{plugin: p, client: authorizerv1.NewPolicyToolsServiceClient(p.Conn())})
	})
}

// Settings returns the plugin's configuration as JSON.
func (t *Tools) Settings() ([]byte, error) {
	if c := t.plugin.Spec().Config; c != nil {
		return c.JSON(t.plugin.Description().Schema)
	}
	return []byte("{}"), nil
}

// Test runs the tests of policies.
func (t *Tools) Test(ctx context.Context, o contract.TestOptions) (contract.TestReport, error) {
	response, err := t.client.Test(ctx, &authorizerv1.TestRequest{Paths: o.Paths, Run: o.Run})
	if err != nil {
		return contract.TestReport{}, t.plugin.Wrap(err)
	}
	report := contract.TestReport{Results: convert.List(response.GetResults(), authorizerconv.TestResultFromProto)}
	if err := t.checkCount("tests", len(report.Results)); err != nil {
		return contract.TestReport{}, err
	}
	for i := range report.Results {
		r := &report.Results[i]
		switch {
		case r.Name == "" || len(r.Name) > maxName:
			return contract.TestReport{}, t.plugin.Bug("test name %.40q is empty or too long", r.Name)
		case r.Passed && r.Skipped:
			return contract.TestReport{}, t.plugin.Bug("test %s both passed and was skipped", r.Name)
		case r.Duration < 0:
			return contract.TestReport{}, t.plugin.Bug("test %s has the negative duration %v", r.Name, r.Duration)
		}
		if err := t.checkLocation(r.Location); err != nil {
			return contract.TestReport{}, err
		}
		r.Output = display.Excerpt(r.Output, maxText)
	}
	return report, nil
}

// Check compiles policies and returns what is wrong with them.
func (t *Tools) Check(ctx context.Context, r contract.CheckRequest) ([]contract.Finding, error) {
	response, err := t.client.Check(ctx, &authorizerv1.CheckRequest{Paths: r.Paths})
	if err != nil {
		return nil, t.plugin.Wrap(err)
	}
	if err := t.checkCount("findings", len(response.GetFindings())); err != nil {
		return nil, err
	}
	findings := convert.List(response.GetFindings(), authorizerconv.FindingFromProto)
	for i := range findings {
		f := &findings[i]
		if f.Severity != contract.SeverityError && f.Severity != contract.SeverityWarning {
			return nil, t.plugin.Bug("a finding has the unknown severity %.40q", f.Severity)
		}
		if f.Message == "" || f.Code == "" || len(f.Code) > maxName {
			return nil, t.plugin.Bug("a finding has no message, or its code is empty or too long")
		}
		if err := t.checkLocation(f.Location); err != nil {
			return nil, err
		}
		f.Message = display.Excerpt(f.Message, maxText)
	}
	return findings, nil
}

// Explain answers an authorization request and explains the answer.
func (t *Tools) Explain(ctx context.Context, o contract.ExplainOptions) (contract.Explanation, error) {
	request, err := authorizerconv.RequestToProto(o.Request)
	if err != nil {
		return contract.Explanation{}, err
	}
	response, err := t.client.Explain(ctx, &authorizerv1.ExplainRequest{Request: request, Paths: o.Paths})
	if err != nil {
		return contract.Explanation{}, t.plugin.Wrap(err)
	}
	e := authorizerconv.ExplanationFromProto(response)
	if err := authorizer.CheckAnswer(t.plugin, o.Request, &e.Answer); err != nil {
		return contract.Explanation{}, err
	}
	if err := t.checkCount("trace lines", len(e.Trace)); err != nil {
		return contract.Explanation{}, err
	}
	for i := range e.Trace {
		e.Trace[i] = display.Excerpt(e.Trace[i], maxName)
	}
	return e, nil
}

// Coverage runs the tests and returns which lines they don't cover.
func (t *Tools) Coverage(ctx context.Context, o contract.TestOptions) (contract.CoverageReport, error) {
	response, err := t.client.Coverage(ctx, &authorizerv1.CoverageRequest{Paths: o.Paths, Run: o.Run})
	if err != nil {
		return contract.CoverageReport{}, t.plugin.Wrap(err)
	}
	report := authorizerconv.CoverageReportFromProto(response.GetReport())
	if err := t.checkCount("files", len(report.Files)); err != nil {
		return contract.CoverageReport{}, err
	}
	if err := t.checkPercent(report.Percent); err != nil {
		return contract.CoverageReport{}, err
	}
	for _, f := range report.Files {
		if err := t.checkFile(f); err != nil {
			return contract.CoverageReport{}, err
		}
	}
	return report, nil
}

func (t *Tools) checkFile(f contract.FileCoverage) error {
	if f.File == "" || len(f.File) > maxName {
		return t.plugin.Bug("file name %.40q is empty or too long", f.File)
	}
	if err := t.checkCount("line ranges", len(f.NotCovered)); err != nil {
		return err
	}
	last := 0
	for _, l := range f.NotCovered {
		if l.First <= last || l.Last < l.First {
			return t.plugin.Bug("lines %d to %d of %s are invalid after line %d", l.First, l.Last, f.File, last)
		}
		last = l.Last
	}
	return t.checkPercent(f.Percent)
}

func (t *Tools) checkPercent(p float64) error {
	if math.IsNaN(p) || p < 0 || p > 100 {
		return t.plugin.Bug("coverage %v isn't a percentage", p)
	}
	return nil
}

func (t *Tools) checkCount(what string, n int) error {
	if n > maxResults {
		return t.plugin.Bug("it returned %d %s, more than %d", n, what, maxResults)
	}
	return nil
}

func (t *Tools) checkLocation(l contract.Location) error {
	if len(l.File) > maxName || l.File == "" && l.Line > 0 || l.Line < 0 || l.Column < 0 {
		return t.plugin.Bug("location %.40q:%d has a negative number, no file name, or one that is too long", l.File, l.Line)
	}
	return nil
}
