#compdef cluster
_cluster_complete() {
    local line value typed=$PREFIX
    local -a lines folders others
    [[ -n $compstate[quote] ]] || typed=${(Q)PREFIX}
    lines=(${(f)"$(COMPLETE=fish cluster -- "${(@Q)words[1,CURRENT-1]}" "$typed" 2>/dev/null)"})

    # The folder stays as it was typed. Otherwise zsh would quote its ~.
    local kept=${(M)typed##*[/=]}
    compset -P '*[/=]'

    for line in $lines; do
        value=${line#"$kept"}
        if [[ ${value%%$'\t'*} == */ ]]; then
            folders+=("${value%/}")
        else
            # _describe takes VALUE:HELP.
            value=${value//\\/\\\\}
            value=${value//:/\\:}
            others+=("${value/$'\t'/:}")
        fi
    done

    compadd -q -S / -a folders
    _describe -V values others
    (( compstate[nmatches] ))
}

if (( ! $+functions[compdef] )); then
    autoload -Uz compinit
    compinit -i
fi
compdef _cluster_complete cluster
