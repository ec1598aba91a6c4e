package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"math/rand/v2"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	ctrl "sigs.k8s.io/controller-runtime"
)

var (
	errPlantedFailure = errors.New("planted failure (--error-ratio)")
	errPlantedCrash   = errors.New("planted crash (--exit-after)")
)

// faults holds the planted faults. The zero value is a healthy operator.
type faults struct {
	reconcileDelay  time.Duration
	cpuPerReconcile time.Duration
	errorRatio      float64
	conflictRatio   float64
	requeueAfter    time.Duration
	leakGoroutines  uint
	leakBytes       uint
	exitAfter       uint64

	readyWidgets atomic.Uint64
	leakedMutex  sync.Mutex
	leaked       [][]byte
}

// beforeReconcile occupies the worker, and then fails a fraction of the reconciles.
func (f *faults) beforeReconcile(ctx context.Context) error {
	if f.cpuPerReconcile > 0 {
		burnCPU(ctx, f.cpuPerReconcile)
	}
	if f.reconcileDelay > 0 {
		select {
		case <-time.After(f.reconcileDelay):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if rand.Float64() < f.errorRatio {
		return errPlantedFailure
	}
	return nil
}

// beforeStatusUpdate gives a fraction of the updates a stale resource version, which the API server rejects with 409.
func (f *faults) beforeStatusUpdate(widget *Widget) {
	if rand.Float64() < f.conflictRatio {
		widget.ResourceVersion = "1"
	}
}

// afterFirstReady applies the faults that occur once per widget.
func (f *faults) afterFirstReady(ctx context.Context) {
	for range f.leakGoroutines {
		go func() { select {} }()
	}
	if f.leakBytes > 0 {
		// Non-zero content makes the pages resident.
		block := bytes.Repeat([]byte{1}, int(f.leakBytes))
		f.leakedMutex.Lock()
		f.leaked = append(f.leaked, block)
		f.leakedMutex.Unlock()
	}
	if f.readyWidgets.Add(1) == f.exitAfter {
		ctrl.LoggerFrom(ctx).Error(errPlantedCrash, "Exiting", "widgets", f.exitAfter)
		os.Exit(1)
	}
}

// burnCPU spins on the thread's CPU clock, so that the cost is the same on a busy machine.
func burnCPU(ctx context.Context, duration time.Duration) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var block [16 << 10]byte
	for end := threadCPUTime() + duration; threadCPUTime() < end && ctx.Err() == nil; {
		sha256.Sum256(block[:])
	}
}

func threadCPUTime() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now); err != nil {
		panic(err)
	}
	return time.Duration(now.Nano())
}
