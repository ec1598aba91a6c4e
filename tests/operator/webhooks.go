package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

const (
	defaultColor = "blue"
	maxSize      = 1_000_000
)

// widgetWebhook implements admission.Defaulter and admission.Validator.
type widgetWebhook struct{}

func registerWebhooks(manager ctrl.Manager, delay time.Duration) error {
	admitLate := func(context.Context, admission.Request) admission.Response {
		time.Sleep(delay)
		return admission.Allowed("")
	}
	manager.GetWebhookServer().Register("/delay", &admission.Webhook{Handler: admission.HandlerFunc(admitLate)})
	return ctrl.NewWebhookManagedBy(manager, &Widget{}).
		WithDefaulter(widgetWebhook{}).
		WithValidator(widgetWebhook{}).
		Complete()
}

func (widgetWebhook) Default(_ context.Context, widget *Widget) error {
	widget.Spec.Color = cmp.Or(widget.Spec.Color, defaultColor)
	return nil
}

func (widgetWebhook) ValidateCreate(_ context.Context, widget *Widget) (admission.Warnings, error) {
	return nil, validateSpec(widget.Spec)
}

func (widgetWebhook) ValidateUpdate(_ context.Context, previous, widget *Widget) (admission.Warnings, error) {
	// An invalid widget that predates the webhook must still be able to lose its finalizer.
	if widget.Spec.Size == previous.Spec.Size {
		return nil, nil
	}
	return nil, validateSpec(widget.Spec)
}

func (widgetWebhook) ValidateDelete(context.Context, *Widget) (admission.Warnings, error) {
	return nil, nil
}

func validateSpec(spec WidgetSpec) error {
	if spec.Size < 0 || spec.Size > maxSize {
		return fmt.Errorf("spec.size must be between 0 and %d, but is %d", maxSize, spec.Size)
	}
	return nil
}
