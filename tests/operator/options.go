package main

import (
	"errors"
	"flag"
	"fmt"
	"time"
)

// defaultReconcileDelay is a string so that `-ldflags -X` can set it.
var defaultReconcileDelay = "0s"

type options struct {
	metricsAddress    string
	metricsSecure     bool
	probeAddress      string
	pprofAddress      string
	webhookPort       int
	webhookDelay      time.Duration
	workers           int
	qps               float64
	burst             int
	rateLimiterMetric bool
	faults            faults
}

func parseOptions(flags *flag.FlagSet, args []string) (*options, error) {
	delay, err := time.ParseDuration(defaultReconcileDelay)
	if err != nil {
		return nil, fmt.Errorf("invalid link-time value of main.defaultReconcileDelay: %w", err)
	}

	o := &options{}
	flags.StringVar(&o.metricsAddress, "metrics-bind-address", "127.0.0.1:8080", "address of /metrics; 0 disables it")
	flags.BoolVar(&o.metricsSecure, "metrics-secure", false, "serve /metrics over HTTPS")
	flags.StringVar(&o.probeAddress, "health-probe-bind-address", "127.0.0.1:8081", "address of /healthz and /readyz; 0 disables them")
	flags.StringVar(&o.pprofAddress, "pprof-bind-address", "127.0.0.1:8082", "address of /debug/pprof; 0 disables it")
	flags.IntVar(&o.webhookPort, "webhook-port", 9443, "port of the webhooks on 127.0.0.1; 0 disables them")
	flags.DurationVar(&o.webhookDelay, "webhook-delay", 0, "time that the webhook at /delay sleeps before it admits a request")
	flags.IntVar(&o.workers, "workers", 1, "maximum number of concurrent reconciles")
	flags.Float64Var(&o.qps, "kube-api-qps", 0, "rate limit of the reconciler's requests; 0 is unlimited")
	flags.IntVar(&o.burst, "kube-api-burst", 10, "burst of the rate limit")
	flags.BoolVar(&o.rateLimiterMetric, "rate-limiter-metric", false, "export rest_client_rate_limiter_duration_seconds")

	f := &o.faults
	flags.DurationVar(&f.reconcileDelay, "reconcile-delay", delay, "time that each reconcile sleeps")
	flags.DurationVar(&f.cpuPerReconcile, "cpu-per-reconcile", 0, "CPU time that each reconcile burns")
	flags.Float64Var(&f.errorRatio, "error-ratio", 0, "fraction of reconciles that fail")
	flags.Float64Var(&f.conflictRatio, "conflict-ratio", 0, "fraction of status updates that receive HTTP 409")
	flags.DurationVar(&f.requeueAfter, "requeue-after", 0, "time that a new widget waits without occupying a worker")
	flags.UintVar(&f.leakGoroutines, "leak-goroutines", 0, "goroutines leaked per widget")
	flags.UintVar(&f.leakBytes, "leak-bytes", 0, "heap bytes leaked per widget")
	flags.Uint64Var(&f.exitAfter, "exit-after", 0, "crash after this many widgets have become ready; 0 never crashes")

	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	return o, o.validate()
}

func (o *options) validate() error {
	isRatio := func(value float64) bool { return value >= 0 && value <= 1 }
	f := &o.faults
	switch {
	case o.webhookPort < 0 || o.webhookPort > 65535:
		return errors.New("--webhook-port must be between 0 and 65535")
	case o.workers < 1:
		return errors.New("--workers must be at least 1")
	case o.qps < 0:
		return errors.New("--kube-api-qps must not be negative")
	case o.burst < 1:
		return errors.New("--kube-api-burst must be at least 1")
	case !isRatio(f.errorRatio) || !isRatio(f.conflictRatio):
		return errors.New("--error-ratio and --conflict-ratio must be between 0 and 1")
	case min(f.reconcileDelay, f.cpuPerReconcile, f.requeueAfter) < 0:
		return errors.New("--reconcile-delay, --cpu-per-reconcile and --requeue-after must not be negative")
	}
	return nil
}
