<?xml version="1.0" encoding="UTF-8"?>
  <testsuite name="kperf-host" tests="5" failures="2" errors="0" time="0">
      <testcase name="run overall" classname="kperf-host" time="0">
          <failure type="Failure">response p50 regressed with sim-faults=latency=400ms</failure>
      </testcase>
      <testcase name="run: [variant] sim-faults=latency=100ms" classname="kperf-host" time="0">
      </testcase>
      <testcase name="run: [variant] sim-faults=latency=400ms" classname="kperf-host" time="0">
      </testcase>
      <testcase name="run: [tolerance] response p50 (sim-faults=latency=400ms)" classname="kperf-host" time="0">
          <failure type="Failure">3.8× higher FAIL (tolerance 10%)</failure>
      </testcase>
      <testcase name="run: [tolerance] errors ratio (sim-faults=latency=400ms)" classname="kperf-host" time="0">
      </testcase>
  </testsuite>
