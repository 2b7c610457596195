
# Splits $1 into the caller's array `words`, and removes quotes. COMP_WORDS keeps them, and also splits at = and :.
_cluster_split() {
    local at character quote='' word='' has_word=''
    words=()

    for ((at = 0; at < ${#1}; at++)); do
        character=${1:at:1}
        case $quote$character in
        [[:space:]])
            [[ $has_word ]] && words+=("$word")
            word='' has_word=''
            continue
            ;;
        \' | \") quote=$character ;;
        \'\' | \"\") quote='' ;;
        \\ | \"\\)
            at=$((at + 1))
            word+=${1:at:1}
            ;;
        *) word+=$character ;;
        esac
        has_word=yes
    done
    words+=("$word")
}

_cluster_complete() {
    local line=${COMP_LINE:0:COMP_POINT} words kept value

    # Bash replaces only $2, which is the end of a word such as --engine=re.
    _cluster_split "${line%"$2"}"
    kept=${words[${#words[@]} - 1]}

    _cluster_split "$line"
    COMPREPLY=()
    while IFS=$'\t' read -r value _; do
        COMPREPLY+=("${value#"$kept"}")

        # Bash quotes only the names of files. Before version 4, it has no compopt.
        [[ $value == *[^[:alnum:]_.,=-]* ]] && compopt -o filenames 2>/dev/null
    done < <(COMPLETE=fish cluster -- "${words[@]}" 2>/dev/null)

    [[ ${COMPREPLY[0]-} == *[/=] ]] || compopt +o nospace 2>/dev/null
}

complete -o nospace -o bashdefault -F _cluster_complete cluster
