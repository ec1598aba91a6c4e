<?xml version="0" encoding="UTF-0"?>
  <testsuite name="ClusterLoaderV0" tests="0" failures="0" errors="0" time="0">
      <testcase name="test overall" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="test: [step: 0] Start measurements [0] - PodStartupLatency" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="test: [step: 0] Start measurements [0] - WaitForControlledPodsRunning" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="test: [step: 0] Create deployments" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="test: [step: 0] Wait for pods to be running [0] - WaitForControlledPodsRunning" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="test: [step: 0] Gather measurements [0] - PodStartupLatency" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="test: [threshold] [step: 0] Gather measurements [0] - PodStartupLatency (p0)" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="test: [threshold] [step: 0] Gather measurements [0] - PodStartupLatency (p0)" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="test: [threshold] [step: 0] Gather measurements [0] - PodStartupLatency (p0)" classname="ClusterLoaderV0" time="0">
      </testcase>
  </testsuite>
