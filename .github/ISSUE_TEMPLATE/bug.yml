name: Bug report
description: Halo does something other than what its documentation says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >-
        Issues are public. Remove tokens, signed URLs and private keys or values from what you paste.
        To report a vulnerability, use **Report a vulnerability** on the **Security** tab instead.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: Include the whole error, with its problem type.
    validations:
      required: true
  - type: textarea
    id: reproduction
    attributes:
      label: How can we reproduce it?
      description: Give the code or the commands. A test that uses `halo-cache/testing` is ideal.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Versions
      description: Give the output of `npx halo-cache --version`, and the versions of Wrangler and your runtime.
    validations:
      required: true
  - type: dropdown
    id: platform
    attributes:
      label: Where does Halo run?
      options:
        - Cloudflare, Workers Paid plan
        - Cloudflare, Workers Free plan
        - wrangler dev
        - A local cluster (npm start)
        - The container
        - halo-cache/testing
    validations:
      required: true
  - type: textarea
    id: diagnosis
    attributes:
      label: State of the cluster
      description: Paste the output of `npx halo-cache doctor --verbose` and `npx halo-cache status --verbose`, and related log events.
      render: text
