# On a control plane kubectl works at once, as the course sets it up.
[ -r /etc/kubernetes/admin.conf ] && export KUBECONFIG=/etc/kubernetes/admin.conf
if [ -n "${BASH_VERSION:-}" ] && [ -r /usr/share/bash-completion/bash_completion ]; then
    . /usr/share/bash-completion/bash_completion
fi
alias k=kubectl
# `kubectl edit` would start vi, in which the arrow keys write letters.
export EDITOR="${EDITOR:-vim}"
