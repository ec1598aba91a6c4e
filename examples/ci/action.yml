# Fails a pull request that causes an API server performance regression. The job must first start two servers, one without the
# change and one with it:
#
#     - uses: OWNER/kperf-host/examples/ci@v0.1.0
#       with: {profile: load.yaml, before: before.kubeconfig, after: after.kubeconfig}
#
# The comparison table goes to the job summary, and compare.xml to the working directory.
name: kperf-host gate
description: Fails unless the runs rule out that the second API server is more than 10% slower.
inputs:
  profile:
    description: The load profile to pass to kperf-host run.
    required: true
  before:
    description: Kubeconfig of the server without the change.
    required: true
  after:
    description: Kubeconfig of the server with the change.
    required: true
runs:
  using: composite
  steps:
    - shell: bash
      env:
        # GitHub leaves github.action_repository empty inside `run`.
        REPOSITORY: ${{ github.action_repository || github.repository }}
        PROFILE: ${{ inputs.profile }}
        BEFORE: ${{ inputs.before }}
        AFTER: ${{ inputs.after }}
      run: |
        # Use the release that this file belongs to, even if the action is pinned to a commit.
        version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$GITHUB_ACTION_PATH/../../Cargo.toml")
        name=kperf-host-$version-$(uname -m)-unknown-linux-musl
        curl -fsSL "$GITHUB_SERVER_URL/$REPOSITORY/releases/download/v$version/$name.tar.gz" | tar -xz -C "$RUNNER_TEMP"
        PATH=$RUNNER_TEMP/$name:$PATH
        "$GITHUB_ACTION_PATH/gate" "$PROFILE" "$BEFORE" "$AFTER" | tee -a "$GITHUB_STEP_SUMMARY"
