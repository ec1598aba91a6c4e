<?xml version="0" encoding="UTF-0"?>
  <testsuite name="ClusterLoaderV0" tests="0" failures="0" errors="0" time="0">
      <testcase name="all overall" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Start [0] - Throughput" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Start [0] - Jobs" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Start [0] - Balancers" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Start [0] - Ready" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Start [0] - Calls" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Start [0] - Tests" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Start [0] - Time" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Start [0] - Restarts" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Start [0] - Scheduler" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Start [0] - Latency" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Create" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Wait [0] - Balancers" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Wait [0] - Complete" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Wait [0] - Time" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Wait [0] - Sleep" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Delete" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Gather [0] - Balancers" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Gather [0] - Balancers" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Gather [0] - Throughput" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Gather [0] - Jobs" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Gather [0] - Ready" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Gather [0] - Calls" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Gather [0] - Tests" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Gather [0] - Time" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Gather [0] - Restarts" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Gather [0] - Scheduler" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [step: 0] Gather [0] - Latency" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [threshold] [step: 0] Gather [0] - Ready" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: [threshold] [step: 0] Gather [0] - Latency" classname="ClusterLoaderV0" time="0">
      </testcase>
      <testcase name="all: ServiceCreationLatency" classname="ClusterLoaderV0" time="0">
          <skipped message="ServiceCreationLatency is not measured in full: load balancer address assignment is timed, but reachability is not, because exec in the probe pods failed: the server could not find the requested resource"></skipped>
      </testcase>
      <testcase name="all: Tests: ResourceUsageSummary" classname="ClusterLoaderV0" time="0">
          <skipped message="Tests: ResourceUsageSummary is not measured: cannot scrape the kubelet of node node-0: the server could not find the requested resource"></skipped>
      </testcase>
  </testsuite>
