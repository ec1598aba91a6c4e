package main

import (
	"context"
	"fmt"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/events"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
)

const (
	operatorName   = "widget-operator"
	finalizer      = "example.com/widget"
	managedByLabel = "app.kubernetes.io/managed-by"
)

type reconciler struct {
	client   client.Client
	recorder events.EventRecorder
	faults   *faults
}

func registerReconciler(manager ctrl.Manager, workers int, faults *faults) error {
	// The predicates drop the watch events of the reconciler's own writes. A healthy run therefore has no conflicts
	// from a stale cache, and a fixed number of reconciles per widget.
	onlyDeletions := predicate.Funcs{
		CreateFunc: func(event.CreateEvent) bool { return false },
		UpdateFunc: func(event.UpdateEvent) bool { return false },
	}
	return ctrl.NewControllerManagedBy(manager).
		For(&Widget{}, builder.WithPredicates(predicate.GenerationChangedPredicate{})).
		Owns(&corev1.ConfigMap{}, builder.WithPredicates(onlyDeletions)).
		WithOptions(controller.Options{MaxConcurrentReconciles: workers}).
		Complete(&reconciler{
			client:   manager.GetClient(),
			recorder: manager.GetEventRecorder(operatorName),
			faults:   faults,
		})
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	widget := &Widget{}
	if err := r.client.Get(ctx, request.NamespacedName, widget); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if err := r.faults.beforeReconcile(ctx); err != nil {
		return ctrl.Result{}, err
	}
	if !widget.DeletionTimestamp.IsZero() {
		return ctrl.Result{}, r.removeFinalizer(ctx, widget)
	}

	if controllerutil.AddFinalizer(widget, finalizer) {
		if err := r.client.Update(ctx, widget); err != nil {
			return ctrl.Result{}, fmt.Errorf("adding the finalizer: %w", err)
		}
		if r.faults.requeueAfter > 0 {
			return ctrl.Result{RequeueAfter: r.faults.requeueAfter}, nil
		}
	}
	if err := r.syncConfigMap(ctx, widget); err != nil {
		return ctrl.Result{}, fmt.Errorf("writing the ConfigMap: %w", err)
	}
	return ctrl.Result{}, r.markReady(ctx, widget)
}

// removeFinalizer leaves the ConfigMap to the garbage collector.
func (r *reconciler) removeFinalizer(ctx context.Context, widget *Widget) error {
	if !controllerutil.RemoveFinalizer(widget, finalizer) {
		return nil
	}
	if err := r.client.Update(ctx, widget); client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("removing the finalizer: %w", err)
	}
	return nil
}

func (r *reconciler) syncConfigMap(ctx context.Context, widget *Widget) error {
	child := &corev1.ConfigMap{Namespace: widget.Namespace, Name: widget.Name}
	_, err := controllerutil.CreateOrUpdate(ctx, r.client, child, func() error {
		metav1.SetMetaDataLabel(&child.ObjectMeta, managedByLabel, operatorName)
		child.Data = map[string]string{"color": widget.Spec.Color, "size": strconv.FormatInt(widget.Spec.Size, 10)}
		return controllerutil.SetControllerReference(widget, child, r.client.Scheme())
	})
	return err
}

func (r *reconciler) markReady(ctx context.Context, widget *Widget) error {
	if widget.Status.ObservedGeneration == widget.Generation {
		return nil
	}
	isNew := widget.Status.ObservedGeneration == 0
	widget.Status.ObservedGeneration = widget.Generation
	meta.SetStatusCondition(&widget.Status.Conditions, metav1.Condition{
		Type:               "Ready",
		Status:             metav1.ConditionTrue,
		ObservedGeneration: widget.Generation,
		Reason:             "Synced",
		Message:            "The ConfigMap is up to date",
	})
	r.faults.beforeStatusUpdate(widget)
	if err := r.client.Status().Update(ctx, widget); err != nil {
		return fmt.Errorf("updating the status: %w", err)
	}
	r.recorder.Eventf(widget, nil, corev1.EventTypeNormal, "Synced", "Sync", "Synced generation %d", widget.Generation)
	if isNew {
		r.faults.afterFirstReady(ctx)
	}
	return nil
}
