// Command widget-operator is a controller-runtime operator whose flags plant performance faults.
package main

import (
	"flag"
	"fmt"
	"log/slog"
	"os"

	"github.com/go-logr/logr"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
)

func main() {
	logger := logr.FromSlogHandler(slog.NewTextHandler(os.Stderr, nil))
	ctrl.SetLogger(logger)
	klog.SetLogger(logger)

	opts, err := parseOptions(flag.CommandLine, os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if err := run(opts); err != nil {
		logger.Error(err, "Manager failed")
		os.Exit(1)
	}
}

func run(opts *options) error {
	manager, err := newManager(opts)
	if err != nil {
		return fmt.Errorf("creating the manager: %w", err)
	}
	if err := registerReconciler(manager, opts.workers, &opts.faults); err != nil {
		return fmt.Errorf("registering the reconciler: %w", err)
	}
	if opts.webhookPort != 0 {
		if err := registerWebhooks(manager, opts.webhookDelay); err != nil {
			return fmt.Errorf("registering the webhooks: %w", err)
		}
	}
	return manager.Start(ctrl.SetupSignalHandler())
}
