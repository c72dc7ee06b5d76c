# Delegates to the bash completion script, which is installed alongside this file.
set -g __vxs_bash (status dirname)/../../bash-completion/completions/vxs
function __vxs_complete
    bash $__vxs_bash (commandline -opc) "$(commandline -ct)"
end
complete -c vxs -f -a '(__vxs_complete)'
