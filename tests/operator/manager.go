package main

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/flowcontrol"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/metrics"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/controller-runtime/pkg/webhook"
)

func newManager(opts *options) (ctrl.Manager, error) {
	config, err := ctrl.GetConfig()
	if err != nil {
		return nil, err
	}
	scheme := runtime.NewScheme()
	if err := corev1.AddToScheme(scheme); err != nil {
		return nil, err
	}
	addWidgetTypes(scheme)
	if opts.rateLimiterMetric {
		metrics.RegisterRESTClientMetrics(metrics.MetricRateLimiterLatency)
	}

	manager, err := ctrl.NewManager(config, ctrl.Options{
		Scheme:                 scheme,
		Metrics:                metricsserver.Options{BindAddress: opts.metricsAddress, SecureServing: opts.metricsSecure},
		HealthProbeBindAddress: opts.probeAddress,
		PprofBindAddress:       opts.pprofAddress,
		// The manager starts this server only if a webhook is registered.
		WebhookServer: webhook.NewServer(webhook.Options{Host: "127.0.0.1", Port: opts.webhookPort}),
		NewClient:     rateLimitedClient(opts.qps, opts.burst),
		Cache: cache.Options{ByObject: map[client.Object]cache.ByObject{
			&corev1.ConfigMap{}: {Label: labels.SelectorFromSet(labels.Set{managedByLabel: operatorName})},
		}},
	})
	if err != nil {
		return nil, err
	}
	if err := manager.AddHealthzCheck("ping", healthz.Ping); err != nil {
		return nil, err
	}
	return manager, manager.AddReadyzCheck("ping", healthz.Ping)
}

// rateLimitedClient gives the reconciler a single token bucket, so that its capacity follows from the flags.
// rest.Config.QPS would create one bucket per kind, and would also throttle Events.
func rateLimitedClient(qps float64, burst int) client.NewClientFunc {
	return func(config *rest.Config, options client.Options) (client.Client, error) {
		if qps > 0 {
			config = rest.CopyConfig(config)
			config.RateLimiter = flowcontrol.NewTokenBucketRateLimiter(float32(qps), burst)
		}
		return client.New(config, options)
	}
}
